defmodule Shop.MixProject do
  use Mix.Project

  def project do
    [app: :shop, version: "0.1.0", elixir: "~> 1.14"]
  end

  def application, do: [mod: {Shop, []}]
end
