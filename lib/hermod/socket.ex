defmodule Hermod.Socket do
  @moduledoc """
  Browsers on Hermod nodes, with the `Phoenix.Socket` and the channels of your application.

  Hermod holds the WebSockets of phoenix.js for about a third of the memory that they take on a Phoenix node.
  One more child, behind the endpoint, and they run your socket's `connect/3` and `id/1` and your channels, as they are:

      children = [
        MyAppWeb.Endpoint,
        {Hermod.Socket, socket: MyAppWeb.UserSocket, endpoint: MyAppWeb.Endpoint}
      ]

  And on the machine that browsers reach:

      $ hermod start --connect web@host --channels 0.0.0.0:4000 \\
          --channels-socket '{MyAppWeb.UserSocket, :"web@host"}'

  Browsers then use `new Socket("wss://that-machine/socket")`. The endpoint has to have the socket mounted,
  `socket "/socket", MyAppWeb.UserSocket`, whose options `path`, `connect_info`, `auth_token`, `check_origin`,
  `check_csrf` and `serializer` count here, too. Other paths get 404.

  Nothing is different for a channel: `handle_in/3`, `handle_out/3`, `intercept/1`, assigns, timers,
  `terminate/2`, presences, and `MyAppWeb.Endpoint.broadcast(id, "disconnect", %{})`. One that raises costs one
  browser one channel.

  ## Options

    * `:socket` - the module with `use Phoenix.Socket`
    * `:endpoint` - the module with `use Phoenix.Endpoint`
    * `:name` - registered, and what `--channels-socket` names. The socket's
  """

  @doc "A child of a supervisor. Raises `ArgumentError` for wrong options."
  @spec child_spec([:hermod_socket.option()]) :: Supervisor.child_spec()
  defdelegate child_spec(options), to: :hermod_socket

  @doc "Lets Hermod nodes bring browsers."
  @spec start_link([:hermod_socket.option()]) :: {:ok, pid()} | {:error, term()} | :ignore
  defdelegate start_link(options), to: :hermod_socket
end
