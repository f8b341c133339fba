defmodule IodataTest do
  @moduledoc "Iodata that is nested beyond --max-depth arrives with the same bytes."
  use ExUnit.Case

  @patience 30_000
  @beam? :target.kind() == :beam

  setup_all do
    %{node: start(%{})}
  end

  defp start(options) do
    target = :target.start(options)
    on_exit(fn -> :target.stop(target) end)
    true = Node.connect(target.node)
    target.node
  end

  defp nest(levels \\ 2000, inner, wrap), do: Enum.reduce(1..levels, inner, wrap)
  defp rows(count \\ 2000), do: nest(count, [], &[&2, "row #{&1}\n"])

  defp samples do
    [
      rows(),
      # This one is sent in fragments.
      rows(20_000),
      nest([], &["row #{&1}\n", &2]),
      nest("", &[&2 | "#{&1}"]),
      nest([], &[&2, :io_lib.format("~b: ~s~n", [&1, "ok"])]),
      nest("leaf", &[?(, rem(&1, 256), &2, ?)]),
      # Jason and Phoenix.HTML append the text before an escape, and make the escape the tail.
      [?", nest([], &[&2, "line #{&1}" | ~c"\\n"]), ?"],
      nest([], &[&2, "cell #{&1}" | "&lt;"]),
      IO.ANSI.format(Enum.flat_map(1..600, &[:red, "#{&1}"]), true)
    ] ++ json(%{log: String.duplicate("a line\n", 1100)})
  end

  defp json(value),
    do: if(Code.ensure_loaded?(:json), do: [apply(:json, :encode, [value])], else: [])

  defp bytes(data), do: IO.iodata_to_binary(data)
  defp call(node, request), do: GenServer.call({:subject, node}, request, @patience)

  defp assert_carries(path),
    do: for(data <- samples(), do: assert(bytes(path.(data)) == bytes(data)))

  defp reporter(node) do
    {:ok, pid} = call(node, {:spawn, :undefined, false})
    :ok = GenServer.call(pid, {:report, self()}, @patience)
    pid
  end

  test "a call", %{node: node} do
    assert_carries(&call(node, {:echo, &1}))
  end

  test "a cast", %{node: node} do
    pid = reporter(node)

    assert_carries(fn data ->
      GenServer.cast(pid, %{id: 7, body: {:safe, data}})
      assert_receive {:subject, ^pid, {:cast, %{id: 7, body: {:safe, got}}}}, @patience
      got
    end)
  end

  test "an exit reason", %{node: node} do
    pid = reporter(node)
    monitor = Process.monitor(pid)
    Process.exit(pid, {:failed, rows()})
    assert_receive {:DOWN, ^monitor, _, _, {:failed, got}}, @patience
    assert bytes(got) == bytes(rows())
  end

  test "an rpc keeps its arguments apart", %{node: node} do
    assert_carries(fn data ->
      arguments = ["a", [data, ["b"]], 1, 2, 3, 4, 5, data]

      {"a", [got, ["b"]], 1, 2, 3, 4, 5, last} = :erpc.call(node, :callable, :eight, arguments, @patience)

      assert bytes(last) == bytes(data)
      got
    end)
  end

  test "a fun that the node runs", %{node: node} do
    assert_carries(fn data ->
      {fun, _} = Code.eval_string("fn -> :erlang.iolist_to_binary(data) end", data: data)
      :erpc.call(node, fun, @patience)
    end)
  end

  test "a fun that comes back", %{node: node} do
    assert_carries(fn data ->
      inner = fn -> data end
      {outer, :next} = call(node, {:echo, {fn -> inner end, :next}})
      outer.().()
    end)
  end

  test "the reply to the node's call", %{node: node} do
    assert_carries(fn data ->
      agent = start_supervised!({Agent, fn -> data end}, id: make_ref())
      {:ok, got} = call(node, {:call, agent, {:get, &Function.identity/1}, @patience})
      got
    end)
  end

  test "the result of the node's rpc", %{node: node} do
    assert_carries(fn data ->
      arguments = [:erlang.term_to_binary(data)]
      {:ok, got} = call(node, {:rpc, node(), :erlang, :binary_to_term, arguments, @patience})
      got
    end)
  end

  test "chardata keeps its characters", %{node: node} do
    text = nest([], &[&2, ?é, ~c"ü", ?日, "ß#{&1}"])
    assert IO.chardata_to_string(call(node, {:echo, text})) == IO.chardata_to_string(text)
  end

  test "output to an IO device", %{node: node} do
    {:ok, device} = GenServer.call({:device, node}, {:open, ""}, @patience)
    send(device, {:io_request, self(), :written, {:put_chars, :unicode, rows()}})
    assert_receive {:io_reply, :written, :ok}, @patience
    assert GenServer.call({:device, node}, {:text, device}, @patience) == bytes(rows())
  end

  test "lists within the limit keep their shape", %{node: node} do
    tree = rows(1000)
    assert call(node, {:echo, tree}) == tree
    assert [^tree, _] = call(node, {:echo, [tree, rows()]})
  end

  unless @beam? do
    test "a publication", %{node: node} do
      :ok = GenServer.call({:pubsub, node}, {:subscribe, "reports"}, @patience)

      assert_carries(fn data ->
        GenServer.cast({:pubsub, node}, {:publish, "reports", {:report, data}})
        assert_receive {:report, got}, @patience
        got
      end)
    end

    test "other deep terms are refused, and the connection stays", %{node: node} do
      Node.monitor(node, true)
      same_when_flat = Map.new([2000, 2001], &{nest(&1, "a", fn _, inner -> [inner] end), &1})

      for term <- [nest("a", &{&1, &2}), nest("a", &[:a, &1, &2]), nest(0, &[&2, &1])] do
        assert call(node, {:echo, term}) == {:error, :system_limit}
      end

      assert call(node, {:echo, same_when_flat}) == {:error, :system_limit}
      refute_received {:nodedown, _}
    end

    test "a lowered limit refuses iodata too" do
      node = start(%{args: [~c"--max-depth", ~c"1023"]})
      assert call(node, {:echo, rows()}) == {:error, :system_limit}
    end
  end
end
