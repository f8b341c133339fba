defmodule MyApp.MixProject do
  use Mix.Project

  # A typical application that runs native code with Hermod. test/projects/native_app/run runs its tests in a fresh copy.
  def project do
    [
      app: :my_app,
      version: "0.1.0",
      elixir: "~> 1.14",
      elixirc_paths: if(Mix.env() == :test, do: ["lib", "test/support"], else: ["lib"]),
      start_permanent: Mix.env() == :prod,
      compilers: [:hermod] ++ Mix.compilers(),
      deps: [{:hermod, "~> 0.2", git: System.fetch_env!("HERMOD_GIT")}]
    ]
  end

  def application do
    [extra_applications: [:logger], mod: {MyApp.Application, []}]
  end
end
