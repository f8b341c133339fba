# A BEAM node that gives the status page something to show: group members, subscribers, presences, users, a chat, and traffic.
# In the role "hostile", it adds only names that look like HTML. In the role "crowd", it adds more of everything than the page has rows.
# In the role "shop", it calls the functions of shop.c.
[target, role] = System.argv()
node = String.to_atom(target)
true = Node.connect(node)

idle = fn -> spawn(fn -> Process.sleep(:infinity) end) end
{:ok, _} = :pg.start(:pg)

if role == "main" do
  for _ <- 1..5, do: :pg.join({:worker, :thumbnails}, idle.())
  for _ <- 1..2, do: :pg.join({:worker, :mail}, idle.())

  for {topic, count} <- [{"room:lobby", 12}, {"room:42", 3}, {"orders.*", 2}],
      _ <- 1..count,
      do: :ok = GenServer.call({:pubsub, node}, {:subscribe, topic, idle.()})

  for {user, topic} <- [{"ann", "room:lobby"}, {"bob", "room:lobby"}, {"carol", "room:42"}],
      do: {:ok, _} = GenServer.call({MyAppWeb.Presence, node}, {:track, idle.(), topic, user, %{}})

  for _ <- 1..4, do: :ok = GenServer.call({MyApp.PubSub, node}, {:subscribe, "user:7", idle.()})

  GenServer.cast({:user_list, node}, {:add_user, %{id: 1, name: "Ann"}})
  {:ok, _} = GenServer.call({:message_server, node}, {:connect, "ann"})
  {:ok, _} = GenServer.call({:message_server, node}, {:connect, "bob"})
end

if role == "hostile" do
  :pg.join("<img src=x onerror=alert(1)>", idle.())
  :ok = GenServer.call({:pubsub, node}, {:subscribe, "</script><script>document.title='owned'</script>", idle.()})
  {:ok, _} = GenServer.call({MyAppWeb.Presence, node}, {:track, idle.(), "room:42", "<b>eve</b>", %{}})
  GenServer.cast({:user_list, node}, {:add_user, %{id: 2, name: "<script>alert(1)</script>"}})
end

subscribe = fn topic, options -> :ok = GenServer.call({:pubsub, node}, {:subscribe, topic, idle.(), options}) end

if role == "crowd" do
  for n <- 1..300 do
    subscribe.("orders.#{n}", [])
    :pg.join({:shard, n}, idle.())
    {:ok, _} = GenServer.call({MyAppWeb.Presence, node}, {:track, idle.(), "hall", "guest-#{n}", %{}})
  end

  # Half of these have another form, and the topic still counts once.
  for n <- 1..50, do: subscribe.("orders.250", tagged: rem(n, 2) == 0)
  for _ <- 1..40, do: :pg.join({:shard, 260}, idle.())
  subscribe.("two  spaces", [])
  {:error, :topic_too_large} = GenServer.call({:pubsub, node}, {:subscribe, String.duplicate("x", 5000)})

  # Each scope is a named server.
  for n <- 1..1200, do: {:ok, _} = :erpc.call(node, :pg, :start, [:"worker_#{n}"])

  repeat = fn ms, times, name, request ->
    spawn(fn -> for _ <- Stream.interval(ms), _ <- 1..times, do: GenServer.call({name, node}, request, :infinity) end)
  end

  # The busiest server, which also makes this the busiest peer. Of the other two, the tracker has fewer messages, and takes more time.
  repeat.(1, 5, :worker_1150, {:demonitor, <<0::8000>>})
  repeat.(80, 1, :worker_7, {:demonitor, :none})
  repeat.(200, 1, MyAppWeb.Presence, {:list, "hall"})
end

if role == "shop" do
  for name <- [:price, :tax, :discount, :shipping, :in_stock, :charge],
      do: spawn(fn -> for n <- Stream.interval(50), do: :rpc.call(node, Shop, name, [n]) end)

  spawn(fn -> for _ <- Stream.interval(1000), do: :rpc.call(node, Shop, :thumbnail, [150]) end)
end

IO.puts("loaded")

traffic = fn traffic, n ->
  GenServer.cast({:message_server, node}, {:say, "ann", String.duplicate("hello ", 10)})
  GenServer.call({:pubsub, node}, {:publish, "room:lobby", :binary.copy("x", rem(n * 137, 800))}, :infinity)
  Process.sleep(10 + rem(n * 7, 20))
  traffic.(traffic, n + 1)
end

if role == "main", do: traffic.(traffic, 0)

# The other roles run each line of their input.
for line <- IO.stream(:stdio, :line), do: Code.eval_string(line, node: node)
