defmodule Spelling.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([Spelling], strategy: :one_for_one, name: Spelling.Supervisor)
  end
end
