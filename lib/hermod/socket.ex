defmodule Hermod.Socket do
  @moduledoc """
  Lets browsers connect to Hermod nodes while your application runs their `Phoenix.Socket` and channels.

  Hermod holds the WebSockets of phoenix.js in about a third of the memory that they take on a Phoenix node.
  Your socket's `connect/3` and `id/1` and your channels run unchanged. Add this child after the endpoint:

      children = [
        MyAppWeb.Endpoint,
        {Hermod.Socket, socket: MyAppWeb.UserSocket, endpoint: MyAppWeb.Endpoint}
      ]

  Start Hermod on the machine that browsers connect to:

      $ hermod start --connect web@host --channels 0.0.0.0:4000 \\
          --channels-socket '{MyAppWeb.UserSocket, :"web@host"}'

  Browsers then use `new Socket("wss://that-machine/socket")`. The endpoint must mount the socket, as in
  `socket "/socket", MyAppWeb.UserSocket`. Hermod respects the options `path`, `connect_info`, `auth_token`,
  `check_origin`, `check_csrf` and `serializer` of that line. Requests for other paths get a 404.

  Channels work as usual. That includes `handle_in/3`, `handle_out/3`, `intercept/1`, assigns, timers,
  `terminate/2`, presences, and `MyAppWeb.Endpoint.broadcast(id, "disconnect", %{})`. If a channel raises,
  only that channel of that browser closes.

  [Channels](channels.md) is the guide.

  ## Options

    * `:socket` - the module with `use Phoenix.Socket`
    * `:endpoint` - the module with `use Phoenix.Endpoint`
    * `:name` - the name to register, which you pass to `--channels-socket`. Defaults to the socket's module
  """

  @typedoc "An option of `child_spec/1` and `start_link/1`. See [Options](#module-options)."
  @type option :: {:socket, module()} | {:endpoint, module()} | {:name, atom()}

  @doc "Returns a child specification for a supervisor. Raises `ArgumentError` for invalid options."
  @spec child_spec([option()]) :: Supervisor.child_spec()
  defdelegate child_spec(options), to: :hermod_socket

  @doc "Starts the process that accepts browser connections from Hermod nodes."
  @spec start_link([option()]) :: {:ok, pid()} | {:error, term()} | :ignore
  defdelegate start_link(options), to: :hermod_socket
end
