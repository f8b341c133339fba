defmodule Hermod.Socket do
  @moduledoc """
  Lets browsers connect to Hermod nodes while your application runs their `Phoenix.Socket` and channels.

  Hermod holds the WebSockets of phoenix.js and delivers broadcasts to them.
  Your socket's `connect/3` and `id/1` and your channels run unchanged. Add this child after the endpoint:

      children = [
        MyAppWeb.Endpoint,
        {Hermod.Socket, socket: MyAppWeb.UserSocket, endpoint: MyAppWeb.Endpoint}
      ]

  Start Hermod on the machine that browsers connect to:

      $ hermod start --connect web@host --channels 0.0.0.0:4000 \\
          --channels-socket '{MyAppWeb.UserSocket, :*}'

  `:*` means the connected nodes that run this child.

  Browsers then use `new Socket("ws://that-machine:4000/socket")`. Remove `longPollFallbackMs` from its options,
  unless [a proxy](channels.md#behind-nginx) sends long polling to Phoenix. The endpoint must mount the socket, as in
  `socket "/socket", MyAppWeb.UserSocket`. If a channel raises, only that channel of that browser closes.

  If the socket sets `:drainer`, this child closes its browsers in batches when it stops.

  [Channels](channels.md) is the guide. It covers `wss://`, several nodes, and the options of `socket`.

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
