defmodule Spelling do
  @moduledoc """
  Checks words with Hunspell. `mix compile` generates `correct/1` from `c_src/spelling.c`.

  The dictionary is named in `config/runtime.exs`.
  """
  use Hermod, otp_app: :spelling
end
