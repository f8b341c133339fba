# The parts of Phoenix 1.8 and Plug that `Hermod.Socket` calls, restated so that the suites need neither.

defmodule Phoenix.Socket.V2.JSONSerializer do
  @moduledoc false

  @compile {:no_warn_undefined, :json_text}

  def fastlane!(%{topic: topic, event: event, payload: payload}),
    do: text([nil, nil, topic, event, payload])

  def encode!(%{status: status} = reply) do
    response = %{status: status, response: reply.payload}
    text([reply.join_ref, reply.ref, reply.topic, "phx_reply", response])
  end

  def encode!(push), do: text([push.join_ref, push.ref, push.topic, push.event, push.payload])

  def decode!(raw, opcode: :text) do
    [join_ref, ref, topic, event, payload] = :json_text.read(raw)
    %{join_ref: join_ref, ref: ref, topic: topic, event: event, payload: payload}
  end

  defp text(message), do: {:socket_push, :text, :json_text.write(message)}
end

defmodule Plug.Conn do
  @moduledoc false
  defstruct ~w(adapter method host port scheme remote_ip req_headers request_path path_info)a ++
              ~w(query_string query_params params private halted)a
end

defmodule Plug.Conn.Query do
  @moduledoc false
  @spec decode(String.t()) :: map()
  def decode(query), do: query |> :uri_string.dissect_query() |> Map.new()
end

defmodule Plug.RewriteOn do
  @moduledoc false

  @spec init(atom() | [atom()]) :: [atom()]
  def init(headers), do: List.wrap(headers)

  @spec call(map(), [atom()]) :: map()
  def call(conn, [:x_forwarded_proto]),
    do: if({"x-forwarded-proto", "https"} in conn.req_headers, do: %{conn | scheme: :https}, else: conn)
end

defmodule Phoenix.Socket.Transport do
  @moduledoc false

  @spec load_config(keyword(), module()) :: keyword()
  def load_config(given, Phoenix.Transports.WebSocket) do
    token = if given[:auth_token], do: [:auth_token], else: []
    serializer = [{Phoenix.Socket.V2.JSONSerializer, "~> 2.0.0"}]
    Keyword.merge(given, serializer: serializer, connect_info: token ++ (given[:connect_info] || []))
  end

  @spec check_origin(map(), module(), module(), keyword(), (map() -> map())) :: map()
  def check_origin(conn, _socket, _endpoint, options, sender) do
    {origin, allowed} = {header(conn, "origin"), options[:check_origin]}
    allowed = if allowed == :conn, do: [info(:uri, conn, [])], else: allowed
    if origin && allowed && origin not in allowed, do: %{sender.(conn) | halted: true}, else: conn
  end

  @spec connect_info(map(), module(), [atom()], keyword()) :: map()
  def connect_info(conn, _endpoint, keys, options \\ []),
    do: Map.new(keys, &{&1, info(&1, conn, options)})

  defp info(:peer_data, %{adapter: {adapter, request}}, _), do: adapter.get_peer_data(request)
  defp info(:uri, conn, _), do: "#{conn.scheme}://#{conn.host}:#{conn.port}"
  defp info(:auth_token, conn, _), do: conn.private.phoenix_transport_auth_token
  defp info(:protocols, conn, _), do: header(conn, "sec-websocket-protocol")
  defp info(:session, _, options), do: if(options[:check_csrf] == false, do: "unchecked")

  defp header(conn, name), do: :proplists.get_value(name, conn.req_headers, nil)
end
