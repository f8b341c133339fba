defmodule Conformance.Endpoint do
  @moduledoc """
  An endpoint with its PubSub: a broadcast reaches subscribers as `Phoenix.Channel.Server.dispatch/3` has it.
  """
  @registry Conformance.PubSub

  def __sockets__ do
    limits = [max_channels_per_transport: 3, max_parse_heap_size: 5000]
    team = [check_csrf: false, check_origin: ["http://app.test"], connect_info: [:protocols, :session]]

    [
      {"/socket", Conformance.Socket, websocket: [connect_info: [:peer_data, :session]]},
      {"/team/:team/:_any", Conformance.Socket, [auth_token: true, websocket: team] ++ limits},
      {"/orgs", Conformance.Socket, websocket: [path: "/org-:team/ws"]},
      {"/bare", Conformance.Socket, [websocket: [path: ""]] ++ :persistent_term.get(:mount_options, [])},
      {"/files", Conformance.Socket, websocket: [path: "/*team", fullsweep_after: 7]},
      {"/compressed", Conformance.Socket, websocket: [compress: true]},
      {"/live", Conformance.Socket, websocket: [check_origin: :conn, connect_info: [:uri]]},
      {"/polling", Conformance.Socket, websocket: false, longpoll: true},
      {"/frames", Conformance.Frames, []}
    ]
  end

  # Raises unless a test has set the key, as an endpoint without this function does.
  @spec config(atom()) :: term()
  def config(key), do: :persistent_term.get(key)

  def start_link, do: Registry.start_link(keys: :duplicate, name: @registry, partitions: 4)
  def subscribe(topic, how), do: {:ok, _} = Registry.register(@registry, topic, how)

  def broadcast_from(from, topic, event, payload) do
    message = %{topic: topic, event: event, payload: payload}
    Registry.dispatch(@registry, topic, &dispatch(&1, from, message))
  end

  def broadcast(topic, event, payload), do: broadcast_from(:none, topic, event, payload)

  defp dispatch(subscribers, from, message) do
    Enum.reduce(subscribers, nil, fn
      {pid, _}, encoded when pid == from ->
        encoded

      {pid, {:fastlane, transport, serializer, intercepts}}, encoded ->
        if message.event in intercepts do
          send(pid, {:broadcast, message})
          encoded
        else
          send(transport, encoded || flatten(serializer.fastlane!(message)))
        end

      {pid, _}, encoded ->
        send(pid, {:broadcast, message})
        encoded
    end)
  end

  defp flatten({:socket_push, kind, data}), do: {:socket_push, kind, IO.iodata_to_binary(data)}
  defp flatten(other), do: other
end

defmodule Conformance.PhoenixEndpoint do
  @moduledoc """
  The same endpoint, with a further callback of `Phoenix.Endpoint` that all real endpoints have.
  """

  @spec __sockets__() :: [tuple()]
  defdelegate __sockets__, to: Conformance.Endpoint

  @spec config(atom()) :: term()
  defdelegate config(key), to: Conformance.Endpoint

  @spec config_change(keyword(), [atom()]) :: :ok
  def config_change(_changed, _removed), do: :ok
end

defmodule Conformance.Frames do
  @moduledoc """
  A `Phoenix.Socket.Transport` of an application's own, which returns all that WebSock allows.
  """

  @spec connect(map()) :: {:ok, map()}
  def connect(%{params: params}), do: {:ok, params}

  @spec init(map()) :: tuple()
  def init(%{"stop" => _} = state), do: {:stop, :normal, 4001, frame("full"), state}
  def init(state), do: {:push, frame("welcome"), state}

  @spec handle_in({binary(), keyword()}, map()) :: tuple()
  def handle_in({"list", _}, state), do: {:reply, :ok, [frame("one"), {:pong, nil}, frame("two")], state}
  def handle_in({"ping", _}, state), do: {:push, {:ping, ["th", "ere"]}, state}
  def handle_in({"stop", _}, state), do: {:stop, :normal, {4000, "done"}, [frame("bye")], state}

  @spec handle_control({binary(), keyword()}, map()) :: tuple()
  def handle_control({data, opcode: opcode}, state), do: {:push, frame("#{opcode} #{data}"), state}

  @spec terminate(term(), map()) :: :ok
  def terminate(_reason, _state), do: :ok

  defp frame(event), do: {:text, ~s([null,null,"t","#{event}",{}])}
end

defmodule Conformance.Socket do
  @moduledoc """
  A `Phoenix.Socket` with one channel, as far as a transport can tell (`Phoenix.Socket.Transport`).
  """
  alias Conformance.Endpoint

  def connect(%{params: %{"link" => names} = params} = info) do
    for name <- String.split(names), do: Process.link(Process.whereis(String.to_atom(name)))
    connect(%{info | params: Map.delete(params, "link")})
  end

  def connect(%{params: %{"token" => "bad"}}), do: :error
  def connect(%{params: %{"token" => "crash"}}), do: raise("connect")

  def connect(%{params: %{"token" => "slow"} = params} = info) do
    Process.register(self(), :slow_connect)

    receive do
      :go_on -> connect(%{info | params: Map.delete(params, "token")})
      :refuse -> :error
    end
  end

  def connect(%{params: params, connect_info: info, options: options}) do
    [{serializer, "~> 2.0.0"}] = options[:serializer]
    limits = Keyword.take(options, [:max_channels_per_transport, :max_parse_heap_size])
    info = Enum.into([team: params["team"]] ++ limits, info)
    {:ok, %{user: params["user"], info: info, serializer: serializer, channels: %{}}}
  end

  def init(state) do
    Endpoint.subscribe("users:#{state.user}", nil)
    {:ok, Map.put(state, :pid, self())}
  end

  def handle_in({raw, opts}, state) do
    %{topic: topic} = message = state.serializer.decode!(raw, opts)

    case state.channels do
      %{^topic => pid} when message.event != "phx_join" ->
        send(pid, message)
        {:ok, state}

      _ ->
        join(message, state)
    end
  end

  defp join(%{topic: topic} = message, state) do
    {pid, _} = spawn_monitor(fn -> channel(topic, message.join_ref, state) end)

    {_, _, frame} =
      state.serializer.encode!(Map.merge(message, %{status: :ok, payload: %{pid: inspect(self())}}))

    receive do: ({^pid, :joined} -> :ok)
    {:reply, :ok, {:text, frame}, put_in(state.channels[topic], pid)}
  end

  def handle_info({:stop, reason}, state), do: {:stop, reason, state}
  def handle_info({:socket_push, kind, frame}, state), do: {:push, {kind, frame}, state}

  def handle_info({:broadcast, %{event: "disconnect", payload: %{code: code}}}, state),
    do: {:stop, {:shutdown, :disconnected}, code, state}

  def handle_info({:broadcast, %{event: "disconnect"}}, state),
    do: {:stop, {:shutdown, :disconnected}, state}

  def handle_info({:DOWN, _, _, pid, _}, state) do
    {topic, _} = Enum.find(state.channels, fn {_, channel} -> channel == pid end)
    error = %{join_ref: "1", ref: "1", topic: topic, event: "phx_error", payload: %{}}
    {_, _, frame} = state.serializer.encode!(error)
    {:push, {:text, frame}, %{state | channels: Map.delete(state.channels, topic)}}
  end

  def terminate(reason, state), do: Endpoint.broadcast("ends", "ended", {state.user, reason})

  ## The channel

  defp channel(topic, join_ref, state) do
    Process.monitor(state.pid)
    Endpoint.subscribe(topic, {:fastlane, state.pid, state.serializer, ["secret"]})
    send(state.pid, {self(), :joined})
    loop(Map.merge(state, %{topic: topic, join_ref: join_ref}))
  end

  defp loop(state) do
    receive do
      {:DOWN, _, _, _, _} -> exit(:normal)
      {:broadcast, %{payload: payload}} -> if payload["for"] == state.user, do: push(state, payload)
      {:later, message} -> reply(state, message, %{late: true})
      %{event: event} = message -> handle_in(event, message, state)
    end

    loop(state)
  end

  defp handle_in("echo", message, state), do: reply(state, message, %{got: message.payload})
  defp handle_in("info", message, state), do: reply(state, message, %{info: inspect(state.info)})
  defp handle_in("team", message, state), do: reply(state, message, state.info)
  defp handle_in("later", message, _), do: Process.send_after(self(), {:later, message}, 10)
  defp handle_in("crash", _, _), do: exit(:crash)

  defp handle_in("others", message, state) do
    Endpoint.broadcast_from(self(), state.topic, "said", message.payload)
    reply(state, message, %{})
  end

  defp handle_in(event, message, state) do
    Endpoint.broadcast(state.topic, event, message.payload)
    reply(state, message, %{})
  end

  defp push(state, payload),
    do:
      send(
        state.pid,
        state.serializer.encode!(%{
          join_ref: state.join_ref,
          ref: nil,
          topic: state.topic,
          event: "secret",
          payload: payload
        })
      )

  defp reply(state, message, payload),
    do: send(state.pid, state.serializer.encode!(Map.merge(message, %{status: :ok, payload: payload})))
end
