defmodule Shop.Native do
  @moduledoc "The sidecar, and the typed functions of `c_src/`."
  use Hermod, otp_app: :shop, sidecar: :native
end
