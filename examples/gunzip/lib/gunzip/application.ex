defmodule Gunzip.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([Gunzip], strategy: :one_for_one, name: Gunzip.Supervisor)
  end
end
