defmodule MyApp.Application do
  @moduledoc false
  use Application

  @impl true
  def start(_type, _args) do
    children = [
      MyApp.Text,
      {Hermod, name: MyApp.Native, otp_app: :my_app, servers: [MyApp.Counter, MyApp.Ticks], max_silence: 3000}
    ]

    Supervisor.start_link(children, strategy: :one_for_one, name: MyApp.Supervisor)
  end
end
