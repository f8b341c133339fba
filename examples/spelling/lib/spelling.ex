defmodule Spelling do
  @moduledoc """
  Checks words with Hunspell. `mix compile` makes `correct/1` of `c_src/spelling.c`.

  The dictionary is named in `config/runtime.exs`.
  """
  use Hermod, otp_app: :spelling
end
