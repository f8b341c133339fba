defmodule MyApp.Nif do
  @moduledoc false
  @on_load :init
  def init, do: :erlang.load_nif(:filename.join(:code.priv_dir(:my_app), ~c"nif"), 0)

  def can_open(_path, _flags), do: :erlang.nif_error(:not_loaded)
  def leak(_mib), do: :erlang.nif_error(:not_loaded)
  def has_sockets, do: :erlang.nif_error(:not_loaded)
  def has_temporary_files, do: :erlang.nif_error(:not_loaded)
  def os_pid, do: :erlang.nif_error(:not_loaded)
  def crash, do: :erlang.nif_error(:not_loaded)
end
