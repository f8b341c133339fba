defmodule Sqlite.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([Sqlite], strategy: :one_for_one, name: Sqlite.Supervisor)
  end
end
