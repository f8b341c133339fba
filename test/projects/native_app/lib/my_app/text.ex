defmodule MyApp.Text do
  use Hermod, otp_app: :my_app, size: 2

  def vowels(text), do: call!(:vowels, [text])
  def parse(text), do: call(:parse, [text], 30_000)
end
