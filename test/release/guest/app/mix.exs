defmodule MyApp.MixProject do
  use Mix.Project

  def project do
    [
      app: :my_app,
      version: "0.1.0",
      compilers: [:hermod] ++ Mix.compilers(),
      hermod: [nifs: [MyApp.Nif]],
      # stage-release replaces this dependency with the manual's.
      deps: [{:hermod, path: "../../../.."}]
    ]
  end

  def application, do: [extra_applications: [:logger, :ex_unit], mod: {MyApp, []}]
end
