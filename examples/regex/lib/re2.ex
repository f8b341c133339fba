defmodule Re2 do
  @moduledoc """
  Regular expressions by RE2. `mix compile` makes the functions of `c_src/regex.cpp`.
  """
  use Hermod, otp_app: :re2
end
