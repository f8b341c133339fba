defmodule Shop.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    # A sidecar is named after its VM. A release has a name, but a plain `mix test` has none.
    unless Node.alive?() do
      name = :"shop#{System.pid()}@localhost"
      {:ok, _} = :net_kernel.start(name, %{name_domain: :shortnames, dist_listen: false})
    end

    Supervisor.start_link([Shop.Native], strategy: :rest_for_one, name: Shop.Supervisor)
  end
end
