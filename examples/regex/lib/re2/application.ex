defmodule Re2.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([Re2], strategy: :one_for_one, name: Re2.Supervisor)
  end
end
