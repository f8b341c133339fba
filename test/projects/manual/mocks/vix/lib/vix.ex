defmodule Vix.Nif do
  @moduledoc false
  # A mock of the Hex package. test/projects/manual/run builds its library.
  @on_load :load

  @spec load() :: :ok | {:error, term()}
  def load, do: :vix |> :code.priv_dir() |> :filename.join(~c"vix") |> :erlang.load_nif(0)

  @spec head(charlist()) :: binary()
  def head(_path), do: :erlang.nif_error(:not_loaded)

  @spec version() :: charlist()
  def version, do: :erlang.nif_error(:not_loaded)
end

defmodule Vix.Vips do
  @moduledoc false

  @spec version() :: String.t()
  def version, do: List.to_string(Vix.Nif.version())
end
