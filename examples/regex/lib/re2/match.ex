defmodule Re2.Match do
  @moduledoc "The byte offset of a match, and the texts of its groups."
  defstruct [:from, :groups]
end
