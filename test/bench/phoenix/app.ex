# The Phoenix application that the script `run` measures.

defmodule Bench.Channel do
  use Phoenix.Channel

  def join("room:own" <> _ = topic, _payload, socket) do
    Phoenix.PubSub.subscribe(Bench.PubSub, "own:" <> topic)
    {:ok, socket}
  end

  def join(_topic, _payload, socket), do: {:ok, socket}

  def handle_in("click", _payload, socket), do: {:reply, {:ok, Bench.answer()}, socket}
  def handle_in("echo", _payload, socket), do: {:reply, :ok, socket}

  # Twenty pushes within a second.
  def handle_in("burst", %{"of" => kind}, socket) do
    for n <- 0..19, do: Process.send_after(self(), {:push, kind}, n * 50)
    {:noreply, socket}
  end

  def handle_in(event, payload, socket) do
    broadcast_from!(socket, event, payload)
    {:noreply, socket}
  end

  # As a LiveView does after a message of PubSub.
  def handle_info({:own, payload}, socket) do
    push(socket, "news", payload)
    {:noreply, socket}
  end

  def handle_info({:push, kind}, socket) do
    push(socket, "news", {:binary, :persistent_term.get({Bench, kind})})
    {:noreply, socket}
  end
end

# The same channel, as a server for --channel.
defmodule Bench.Rooms do
  use GenServer

  def start_link(_), do: GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  def init(state), do: {:ok, state}
  def handle_call({:join, _topic, _payload, _socket}, _from, state), do: {:reply, :ok, state}

  def handle_call({:handle_in, "click", _payload, _socket}, _from, state),
    do: {:reply, {:reply, {:ok, Bench.answer()}}, state}

  def handle_call({:handle_in, event, payload, %{topic: topic, channel_pid: pid}}, _from, state) do
    GenServer.cast({:pubsub, node(pid)}, {:publish, topic, {event, payload, pid}})
    {:reply, :noreply, state}
  end
end

defmodule Bench.Socket do
  use Phoenix.Socket

  channel("room:*", Bench.Channel)
  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

# A stream of rows with actions, as on the index page from `mix phx.gen.live`.
defmodule Bench.Table do
  use Phoenix.LiveView
  alias Phoenix.LiveView.JS

  def mount(_params, _session, socket), do: {:ok, stream(socket, :products, Bench.products(500, 0))}

  def render(assigns) do
    ~H"""
    <table>
      <tbody id="products" phx-update="stream">
        <tr :for={{id, product} <- @streams.products} id={id}>
          <td :for={key <- [:name, :price, :stock]} phx-click={JS.navigate("/products/#{product.id}")}>{product[key]}</td>
          <td>
            <.link navigate={"/products/#{product.id}/edit"}>Edit</.link>
            <.link phx-click={JS.push("delete", value: %{id: product.id}) |> JS.hide(to: "##{id}")}>Delete</.link>
          </td>
        </tr>
      </tbody>
    </table>
    """
  end
end

defmodule Bench.Endpoint do
  use Phoenix.Endpoint, otp_app: :bench

  socket("/socket", Bench.Socket)
  socket("/compressed", Bench.Socket, websocket: [compress: true])
  socket("/live", Phoenix.LiveView.Socket, websocket: [compress: true])
  plug(:page)

  defp page(conn, _) do
    conn
    |> fetch_query_params()
    |> Phoenix.Controller.put_format("html")
    |> Phoenix.LiveView.Controller.live_render(Bench.Table)
  end
end

defmodule Bench do
  # Serves until standard input ends. Each line of it asks for broadcasts.
  def main(scheme, port) do
    Logger.configure(level: :warning)
    :persistent_term.put({Bench, "random bytes"}, :rand.bytes(100_000))
    :persistent_term.put({Bench, "HTML"}, html(100_000))

    files = [certfile: Path.expand("cert.pem"), keyfile: Path.expand("key.pem")]
    listener = [ip: {127, 0, 0, 1}, port: port]

    Application.put_env(:bench, Bench.Endpoint,
      adapter: Bandit.PhoenixAdapter,
      server: true,
      http: scheme == :http && listener,
      https: scheme == :https && listener ++ files,
      pubsub_server: Bench.PubSub,
      secret_key_base: String.duplicate("bench", 13),
      live_view: [signing_salt: "benchmark"]
    )

    {:ok, _} = Application.ensure_all_started([:bandit, :phoenix_live_view])

    sockets =
      for socket <- [Bench.Socket, Phoenix.LiveView.Socket],
          do: {:hermod_socket, socket: socket, endpoint: Bench.Endpoint}

    children = [{Phoenix.PubSub, name: Bench.PubSub}, Bench.Rooms, Bench.Endpoint | sockets]
    {:ok, _} = Supervisor.start_link(children, strategy: :one_for_one)
    IO.puts("the application is ready")

    for line <- IO.stream(), [topic, count, size, unit] = String.split(line) do
      for n <- 1..String.to_integer(count),
          do: broadcast(topic, payload(String.to_integer(size), unit, n))
    end
  end

  def answer, do: payload(100, "bytes", 0)

  defp broadcast("room:own" <> _ = topic, payload),
    do: Phoenix.PubSub.broadcast!(Bench.PubSub, "own:" <> topic, {:own, payload})

  defp broadcast(topic, payload), do: Bench.Endpoint.broadcast!(topic, "news", payload)

  def products(count, seed) do
    for id <- 1..count do
      %{
        id: id,
        name: "Product #{id}",
        price: :erlang.phash2(id, 10_000),
        stock: :erlang.phash2({id, seed}, 100)
      }
    end
  end

  defp html(size) do
    rows =
      for %{id: id, name: name, price: price, stock: stock} <- products(2000, 0), into: "" do
        ~s(<tr><td><a href="/products/#{id}">#{name}</a></td><td>#{price}</td><td>#{stock}</td></tr>)
      end

    binary_part(rows, 0, size)
  end

  defp payload(size, "bytes", _n), do: %{text: String.duplicate("x", size)}
  defp payload(size, "rows", n), do: %{products: products(size, n)}
end
