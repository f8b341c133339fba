defmodule Sample.MixProject do
  use Mix.Project

  def project do
    [
      app: :sample,
      version: "0.1.0",
      compilers: [:hermod] ++ Mix.compilers(),
      hermod: [nifs: [Sample]],
      deps: [{:hermod, git: System.get_env("HERMOD_GIT", Path.expand("../../../..", __DIR__))}]
    ]
  end

  def application, do: [extra_applications: [:logger]]
end
