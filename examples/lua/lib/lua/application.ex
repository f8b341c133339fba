defmodule Lua.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([Lua], strategy: :one_for_one, name: Lua.Supervisor)
  end
end
