defmodule Sample do
  @moduledoc "Loads the crate as `use Rustler` does, so that the tests need no Hex package."
  @on_load :rustler_init

  def rustler_init do
    :code.purge(__MODULE__)
    path = Path.join(System.fetch_env!("SAMPLE_LIBRARIES"), Application.get_env(:sample, :build, "release"))
    :erlang.load_nif(to_charlist(path), 0)
  end

  def open(_text, _observer), do: :erlang.nif_error(:nif_not_loaded)
  def bytes(_document), do: :erlang.nif_error(:nif_not_loaded)
  def send_from_thread(_receiver, _document), do: :erlang.nif_error(:nif_not_loaded)
  def os_pid, do: :erlang.nif_error(:nif_not_loaded)
  def fail(_fault), do: :erlang.nif_error(:nif_not_loaded)
  def fail_on_thread(_fault), do: :erlang.nif_error(:nif_not_loaded)
end
