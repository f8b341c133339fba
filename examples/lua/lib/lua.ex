defmodule Lua do
  @moduledoc """
  Runs Lua scripts that ask Elixir for prices. `mix compile` generates `eval/2` from `c_src/eval.c`.
  """
  use Hermod, otp_app: :lua
end
