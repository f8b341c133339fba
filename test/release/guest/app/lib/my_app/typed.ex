defmodule MyApp.Typed do
  @moduledoc false
  use Hermod, otp_app: :my_app, size: 1, timeout: 300_000
end
