defmodule MyApp.Typed do
  use Hermod, otp_app: :my_app

  def wrapped(n, more \\ 1), do: call!(:wrapped, [min(n, 100)]) + more
end
