defmodule Presence.UserList do
  @moduledoc """
  Tracks the users on all connected nodes. The nodes send each other only the changes.

  Copy this file into your application; it has no dependencies. It replaces the server of the same name in the article "Building
  Presence feature in Elixir", with the same calls and the same registered name. It exchanges changes with Hermod's `user_list` and
  with other copies of this module. With servers that know only the article's protocol, it uses that protocol.

      children = [Presence.UserList]

      Presence.UserList.add_user(%{id: 1, name: "José"})
      Presence.UserList.get_users()
      Presence.UserList.remove_user(1)

  Each node is the only writer of its own list, and counts the changes: version V is the list after V changes. A node sends the delta
  between two versions. A server that finds a gap requests the missing changes. Every `interval`, a server sends its version of each
  list to one other server. If that server is behind, it requests the rest from a server that has it.
  Hermod's c_src/services/users/user_wire.h describes the messages.
  """
  use GenServer

  @name :user_list
  # A node registers this name if it understands deltas. The name receives only hello messages.
  @delta_name :user_list_delta
  # The number of changes that each list keeps, for servers that missed some.
  @kept_changes 1000
  @flush_delay_ms 20

  ## Client

  @doc "Starts the server. The option `:interval` is the time between version comparisons, in milliseconds. It defaults to 3000."
  def start_link(options \\ []), do: GenServer.start_link(__MODULE__, options, name: @name)

  @doc "Adds a user on this node. The user is a map with `:id`."
  def add_user(user), do: GenServer.cast(@name, {:add_user, user})

  @doc "Removes the users of this node with this id."
  def remove_user(%{id: id}), do: remove_user(id)
  def remove_user(id), do: GenServer.cast(@name, {:remove_user, id})

  @doc "Returns the users of all nodes. This node's users come first, newest first."
  def get_users, do: GenServer.call(@name, :get_users)

  ## Server

  @impl true
  def init(options) do
    {:ok, _} = :proc_lib.start_link(__MODULE__, :relay, [self()])
    :ok = :net_kernel.monitor_nodes(true)

    state = %{
      interval: Keyword.get(options, :interval, 3000),
      own: new_list(),
      # the servers that understand deltas, by pid; they take turns receiving our versions
      members: %{},
      turns: [],
      # nodes: each other node's protocol (:asked until it is known, :syncs for the article's)
      # synced: the lists that :syncs nodes sent; monitors: what each reference monitors
      nodes: %{},
      synced: %{},
      monitors: %{},
      dirty: false,
      flushing: false
    }

    Process.send_after(self(), :tick, state.interval)
    {:ok, Enum.reduce(Node.list(), state, &ask/2)}
  end

  @impl true
  def handle_call(:get_users, _, state) do
    members = for {pid, member} <- state.members, do: {node(pid), ordered(member.list)}
    others = Enum.sort(members ++ Map.to_list(state.synced))
    everybody = Enum.flat_map([{node(), ordered(state.own)} | others], &elem(&1, 1))
    {:reply, Enum.uniq(everybody), state}
  end

  @impl true
  def handle_cast({:add_user, %{id: _} = user}, state), do: changed(state, apply_change(state.own, {:add, user}))

  def handle_cast({:remove_user, %{id: id}}, state), do: handle_cast({:remove_user, id}, state)

  def handle_cast({:remove_user, id}, state) do
    own = apply_change(state.own, {:remove, id})
    if map_size(own.users) == map_size(state.own.users), do: {:noreply, state}, else: changed(state, own)
  end

  def handle_cast({:sync, node, users}, state) when is_list(users) do
    known = Map.has_key?(state.nodes, node)
    member = Enum.any?(Map.keys(state.members), &(node(&1) == node))

    cond do
      member or not known ->
        {:noreply, state}

      Map.has_key?(state.synced, node) ->
        {:noreply, put_in(state.synced[node], users)}

      true ->
        # This server is new to us, so it was not running when we sent our users.
        state = monitor(state, {@name, node}, {:server, node})
        {:noreply, use_syncs(put_in(state.synced[node], users), node)}
    end
  end

  def handle_cast({:hello, 1, node, pid, version, answer}, state) when node(pid) == node and pid != self() do
    new = not Map.has_key?(state.members, pid)
    state = if new, do: add_member(state, pid), else: state
    state = note_version(state, pid, version, pid)
    state = if new or answer, do: put_in(state.members[pid].sent, 0), else: state
    if answer, do: cast(pid, hello(state, false))
    {:noreply, flush_later(state)}
  end

  def handle_cast({:delta, pid, from, to, changes}, state) when length(changes) == to - from do
    case state.members do
      %{^pid => %{list: %{version: version}}} when from > version ->
        want(pid, pid, version)
        {:noreply, state}

      %{^pid => %{list: %{version: version} = list}} when to > version ->
        list = changes |> Enum.drop(version - from) |> Enum.reduce(list, &apply_change(&2, &1))
        {:noreply, put_in(state.members[pid].list, list)}

      _ ->
        {:noreply, state}
    end
  end

  def handle_cast({:full, pid, version, users}, state) when is_list(users) do
    case state.members do
      %{^pid => %{list: list, refetch: refetch} = member} when version > list.version or refetch ->
        users = for {%{id: _} = user, i} <- Enum.with_index(users), reduce: %{}, do: (all -> Map.put_new(all, user, version - i))
        list = %{new_list() | version: version, users: users}
        {:noreply, put_in(state.members[pid], %{member | list: list, refetch: false, conflicts: 0})}

      _ ->
        {:noreply, state}
    end
  end

  def handle_cast({:vector, source, versions}, state) when is_map_key(state.members, source) do
    state = Enum.reduce(versions, state, fn {pid, version}, state -> note_version(state, pid, version, source) end)
    {:noreply, Enum.reduce(versions, state, &note_conflict(&2, source, &1))}
  end

  def handle_cast({:want, requester, lists}, state) when is_map_key(state.members, requester) do
    {:noreply, Enum.reduce(lists, state, fn {pid, from}, state -> answer(state, requester, pid, from) end)}
  end

  # Ignore messages of later protocol versions, and users without an id.
  def handle_cast(_, state), do: {:noreply, state}

  @impl true
  def handle_info({:nodeup, node}, state), do: {:noreply, ask(node, state)}

  def handle_info({:nodedown, node}, state) do
    state = %{state | nodes: Map.delete(state.nodes, node), synced: Map.delete(state.synced, node)}
    {:noreply, Enum.reduce(Map.keys(state.members), state, &if(node(&1) == node, do: remove_member(&2, &1), else: &2))}
  end

  def handle_info({:DOWN, ref, _, _, reason}, state) do
    {what, monitors} = Map.pop(state.monitors, ref)
    {:noreply, down(%{state | monitors: monitors}, what, reason)}
  end

  def handle_info(:flush, state), do: {:noreply, flush(%{state | flushing: false})}

  def handle_info(:tick, state) do
    Process.send_after(self(), :tick, state.interval)
    state = Enum.reduce(Map.keys(state.members), state, &request_overdue/2)
    state = Enum.reduce(state.nodes, state, &ask_again/2)
    {:noreply, send_vector(state)}
  end

  def handle_info(_, state), do: {:noreply, state}

  ## Nodes

  # Finds out the node's protocol. It answers with a hello, or the monitor reports that the name is not registered.
  defp ask(node, state) do
    cast({@delta_name, node}, hello(state, true))
    monitor(put_in(state.nodes[node], :asked), {@delta_name, node}, {:relay, node})
  end

  # A node that has the name but does not answer within two ticks gets the article's protocol.
  defp ask_again({node, :asked}, state) do
    cast({@delta_name, node}, hello(state, true))
    put_in(state.nodes[node], :asked_again)
  end

  defp ask_again({node, :asked_again}, state), do: use_syncs(state, node)
  defp ask_again({_, _}, state), do: state

  defp use_syncs(state, node) do
    cast({@name, node}, {:sync, node(), ordered(state.own)})
    put_in(state.nodes[node], :syncs)
  end

  defp monitor(state, process, what), do: put_in(state.monitors[Process.monitor(process)], what)

  # A nodedown message follows. Asking the node again would reconnect to it.
  defp down(state, {what, _}, :noconnection) when what != :member, do: state
  defp down(state, {:member, pid}, :noconnection), do: remove_member(state, pid)

  defp down(state, {:relay, node}, _) do
    case state.nodes do
      %{^node => asked} when asked in [:asked, :asked_again] -> use_syncs(state, node)
      _ -> state
    end
  end

  defp down(state, {:server, node}, _), do: %{state | synced: Map.delete(state.synced, node)}

  defp down(state, {:member, pid}, _) do
    state = remove_member(state, pid)
    if Map.has_key?(state.nodes, node(pid)), do: ask(node(pid), state), else: state
  end

  defp down(state, nil, _), do: state

  defp add_member(state, pid) do
    old = for other <- Map.keys(state.members), node(other) == node(pid), do: other
    state = Enum.reduce(old, monitor(state, pid, {:member, pid}), &remove_member(&2, &1))
    member = %{list: new_list(), sent: 0, announced: 0, source: pid, overdue: false, refetch: false, conflicts: 0}
    state = %{state | synced: Map.delete(state.synced, node(pid)), turns: state.turns ++ [pid]}
    put_in(put_in(state.members[pid], member).nodes[node(pid)], :deltas)
  end

  defp remove_member(state, pid) do
    %{state | members: Map.delete(state.members, pid), turns: List.delete(state.turns, pid)}
  end

  # :noconnect avoids reconnecting to a node that has just disconnected.
  defp cast(to, message), do: :erlang.send(to, {:"$gen_cast", message}, [:noconnect])

  defp hello(state, answer), do: {:hello, 1, node(), self(), state.own.version, answer}

  ## Catching up

  defp note_version(state, pid, version, source) do
    case state.members do
      %{^pid => member} when version > member.list.version and version > member.announced ->
        put_in(state.members[pid], %{member | announced: version, source: source})

      _ ->
        state
    end
  end

  # If a list's owner twice in a row reports an older version than ours, another server gave us wrong data. We then
  # fetch the whole list again.
  defp note_conflict(state, pid, {pid, version}) do
    member = state.members[pid]
    count = if version < member.list.version, do: member.conflicts + 1, else: 0
    put_in(state.members[pid], %{member | conflicts: count, refetch: member.refetch or count >= 2})
  end

  defp note_conflict(state, _, _), do: state

  # Requests the changes of a version that has not arrived by the second tick after it was announced.
  defp request_overdue(pid, state) do
    member = state.members[pid]

    cond do
      member.refetch ->
        want(pid, pid, :all)
        state

      member.announced <= member.list.version ->
        put_in(state.members[pid], %{member | announced: 0, overdue: false})

      member.overdue ->
        want(member.source, pid, member.list.version)
        put_in(state.members[pid], %{member | announced: 0, overdue: false})

      true ->
        put_in(state.members[pid].overdue, true)
    end
  end

  defp want(server, pid, version), do: cast(server, {:want, self(), [{pid, version}]})

  defp answer(state, requester, pid, from) when pid == self() do
    if from == :all or from < state.own.version, do: cast(requester, since(state.own, pid, from))
    put_in(state.members[requester].sent, state.own.version)
  end

  defp answer(state, requester, pid, from) do
    case state.members do
      %{^pid => %{list: list, refetch: false}} when from == :all or from < list.version ->
        cast(requester, since(list, pid, from))

      _ ->
        :ok
    end

    state
  end

  defp send_vector(%{turns: []} = state), do: state

  defp send_vector(%{turns: [next | rest]} = state) do
    theirs = for {pid, %{refetch: false, list: list}} <- state.members, do: {pid, list.version}
    cast(next, {:vector, self(), [{self(), state.own.version} | theirs]})
    %{state | turns: rest ++ [next]}
  end

  ## Local changes

  defp changed(state, own), do: {:noreply, flush_later(%{state | own: own, dirty: true})}

  # Delays sending, so that changes that happen close together go into one message.
  defp flush_later(%{flushing: true} = state), do: state

  defp flush_later(state) do
    Process.send_after(self(), :flush, @flush_delay_ms)
    %{state | flushing: true}
  end

  defp flush(state) do
    syncs = for {node, :syncs} <- state.nodes, state.dirty, do: node
    sync = if syncs != [], do: {:sync, node(), ordered(state.own)}
    Enum.each(syncs, &cast({@name, &1}, sync))

    members =
      for {pid, member} <- state.members, into: %{} do
        if member.sent < state.own.version, do: cast(pid, since(state.own, self(), member.sent))
        {pid, %{member | sent: state.own.version}}
      end

    %{state | members: members, dirty: false}
  end

  ## Lists: each user with the version that added it, and the latest changes by version

  defp new_list, do: %{version: 0, users: %{}, log: %{}}

  defp apply_change(list, change) do
    version = list.version + 1
    log = list.log |> Map.put(version, change) |> Map.delete(version - @kept_changes)
    %{list | version: version, log: log, users: change_users(list.users, change, version)}
  end

  defp change_users(users, {:add, %{id: _} = user}, version), do: Map.put(users, user, version)
  defp change_users(users, {:remove, id}, _), do: :maps.filter(fn user, _ -> user.id != id end, users)
  defp change_users(users, _, _), do: users

  defp ordered(list) do
    list.users |> Enum.sort_by(&(-elem(&1, 1))) |> Enum.map(&elem(&1, 0))
  end

  # Returns the changes since `from`. Returns the whole list if that is smaller, or if the changes are no longer kept.
  defp since(list, pid, from) do
    if from != :all and list.version - from <= map_size(list.users) + 10 and Map.has_key?(list.log, from + 1) do
      {:delta, pid, from, list.version, for(version <- (from + 1)..list.version, do: list.log[version])}
    else
      {:full, pid, list.version, ordered(list)}
    end
  end

  ## The registered name that tells other nodes that this one understands deltas

  @doc false
  def relay(server) do
    Process.monitor(server)
    take_name()
    :proc_lib.init_ack({:ok, self()})
    relay_hellos(server)
  end

  # The helper of a server that has just exited may still hold the name. Wait until it exits too.
  defp take_name do
    Process.register(self(), @delta_name)
  rescue
    ArgumentError ->
      ref = Process.monitor(@delta_name)

      receive do
        {:DOWN, ^ref, _, _, _} -> take_name()
      end
  end

  defp relay_hellos(server) do
    receive do
      {:"$gen_cast", {:hello, _, _, _, _, _} = hello} ->
        GenServer.cast(server, hello)
        relay_hellos(server)

      {:DOWN, _, _, ^server, _} ->
        :ok

      _ ->
        relay_hellos(server)
    end
  end
end
