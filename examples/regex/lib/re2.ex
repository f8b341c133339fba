defmodule Re2 do
  @moduledoc """
  Regular expressions with RE2. `mix compile` generates the functions from `c_src/regex.cpp`.
  """
  use Hermod, otp_app: :re2
end
