defmodule Image do
  @moduledoc false
  # A mock of the Hex package. A thumbnail is the start of the file, as the NIF reads it.

  @spec thumbnail!(Path.t(), pos_integer()) :: binary()
  def thumbnail!(path, size) when is_integer(size), do: Vix.Nif.head(String.to_charlist(path))

  @spec write!(binary(), :memory, keyword()) :: binary()
  def write!(image, :memory, suffix: ".jpg"), do: image
end

defmodule Image.Error do
  @moduledoc false
  defexception [:message]
end
