defmodule Vix.MixProject do
  use Mix.Project

  def project, do: [app: :vix, version: "0.0.0"]
end
