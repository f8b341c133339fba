defmodule Image.MixProject do
  use Mix.Project

  def project, do: [app: :image, version: "0.0.0", deps: [{:vix, path: "../vix"}]]
end
