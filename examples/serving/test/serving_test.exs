defmodule ServingTest do
  use ExUnit.Case

  import NxClient

  @serving MyApp.Layer

  # y = max(0, x * kernel + bias)
  @kernel [[1, -1], [2, 0.5], [0, 3]]
  @bias [0.5, -4]

  setup_all do
    path = Path.join(System.tmp_dir!(), "layer#{System.pid()}.f32")
    File.write!(path, [<<3::32-native, 2::32-native>>, floats(Enum.concat(@kernel ++ [@bias]))])
    on_exit(fn -> File.rm!(path) end)
    %{path: path}
  end

  setup %{path: path} do
    [a: start_member("a", path)]
  end

  test "the numbers are those of the layer, for one row and for many" do
    assert batched_run(@serving, tensor([1, 2, 3])) == tensor([5.5, 5])
    x = tensor([[1, 2, 3], [0, 0, 0], [-1, 0, 1.5]])
    assert batched_run(@serving, x) == tensor([[5.5, 5], [0.5, 0], [0, 1.5]])
  end

  test "the answer has the caller's names and fields" do
    x = tensor([[1, 2, 3]]) |> Map.merge(%{names: [:batch, :features], field_of_tomorrow: 1})

    assert batched_run(@serving, x) ==
             tensor([[5.5, 5]])
             |> Map.merge(%{names: [:batch, nil], field_of_tomorrow: 1})
  end

  test "what 16 callers ask meanwhile is one batch, and each gets his own", %{a: a} do
    %{batches: before} = :sys.get_state(a.server)
    :ok = :sys.suspend(a.server)
    tasks = for i <- 1..16, do: Task.async(fn -> batched_run(@serving, tensor([i, 0, 0])) end)
    await_waiting(a, 16)
    :ok = :sys.resume(a.server)
    assert Task.await_many(tasks, 30_000) == for(i <- 1..16, do: tensor([i + 0.5, 0]))
    assert :sys.get_state(a.server) == %{batches: before + 1, waiting: 0}
  end

  test "a tensor of 24 MB" do
    rows = 2_000_000
    x = tensor(:binary.copy(floats([1, 2, 3]), rows), {rows, 3})
    y = tensor(:binary.copy(floats([5.5, 5]), rows), {rows, 2})
    assert batched_run(@serving, x) == y
  end

  test "what the layer cannot take is an ArgumentError of the caller" do
    x = tensor([[1, 2, 3]])

    for input <- [
          tensor([1, 2]),
          tensor([[1, 2], [3, 4], [5, 6]]),
          %{x | type: {:s, 32}},
          %{x | shape: {2, 3}},
          %{x | shape: {0x4000000000000001, 3}},
          %{x | data: %{__struct__: EXLA.Backend, buffer: make_ref()}},
          [1, 2, 3]
        ] do
      assert {%ArgumentError{message: message}, [_ | _]} =
               catch_exit(batched_run(@serving, input))

      assert message =~ "expected f32[rows][3] or f32[3]"
    end

    assert batched_run(@serving, x) == tensor([[5.5, 5]])
  end

  test "a killed program ends the calls that it had, and the next member serves",
       %{a: a} = context do
    :ok = :sys.suspend(a.server)
    call = Task.async(fn -> catch_exit(batched_run(@serving, tensor([1, 2, 3]))) end)
    await_waiting(a, 1)
    start_member("b", context.path)
    {monitor, _members} = :pg.monitor(Nx.Serving.PG, @serving)
    Member.kill(a.program)
    assert Task.await(call) == :noconnection
    assert_receive {^monitor, :leave, @serving, [_]}
    assert batched_run(@serving, tensor([1, 2, 3])) == tensor([5.5, 5])
  end

  test "when only the server ends, who waits for it is served by another", %{a: a} = context do
    :ok = :sys.suspend(a.server)
    call = Task.async(fn -> batched_run(@serving, tensor([1, 2, 3])) end)
    await_waiting(a, 1)
    [pid] = :pg.get_members(Nx.Serving.PG, @serving)
    start_member("b", context.path)
    Process.exit(pid, :kill)
    assert Task.await(call) == tensor([5.5, 5])
  end

  test "nothing is computed for a caller that is gone", %{a: a} do
    :ok = :sys.suspend(a.server)
    {caller, monitor} = spawn_monitor(fn -> batched_run(@serving, tensor([1, 2, 3])) end)
    await_waiting(a, 1)
    Process.exit(caller, :kill)
    assert_receive {:DOWN, ^monitor, _, _, _}
    await_waiting(a, 0)
    :ok = :sys.resume(a.server)
    assert batched_run(@serving, tensor([1, 2, 3])) == tensor([5.5, 5])
  end

  test "clients with Nx up to 0.9.2 find it in their group, and hear that it has no other serving" do
    assert batched_run(@serving, tensor([1, 2, 3]), Nx.Serving) == tensor([5.5, 5])
    assert catch_exit(batched_run(MyApp.Other, tensor([1, 2, 3]), Nx.Serving)) == :noproc
  end

  defp start_member(name, path) do
    [_, host] = String.split("#{node()}", "@")
    node = :"#{name}_#{System.pid()}@#{host}"
    spec = {Member, {node, "#{inspect(@serving)}=#{path}"}}
    program = start_supervised!(spec, id: name, restart: :temporary)
    true = Node.connect(node)
    {monitor, members} = :pg.monitor(Nx.Serving.PG, @serving)
    await_join(monitor, members, node)
    :pg.demonitor(Nx.Serving.PG, monitor)
    %{program: program, node: node, server: {@serving, node}}
  end

  defp await_join(monitor, members, node) do
    if node not in Enum.map(members, &node/1) do
      receive do
        {^monitor, :join, _group, joined} -> await_join(monitor, joined, node)
        {^monitor, :leave, _group, _left} -> await_join(monitor, [], node)
      end
    end
  end

  # Waits until the given number of calls are queued in the server.
  defp await_waiting(member, count) do
    %{waiting: waiting} = :sys.get_state(member.server)
    waiting == count or await_waiting(member, count)
  end
end
