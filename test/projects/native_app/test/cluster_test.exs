defmodule MyApp.ClusterTest do
  # Runs in a separate VM (mix test --only cluster), because it gives the VM a node name, which changes its pids.
  use ExUnit.Case
  import MyApp.Facts
  alias MyApp.Counter

  @moduletag :cluster

  test "a VM that gets a name keeps its native code, and other nodes reach its servers" do
    assert GenServer.call(Counter, {:add, 5}) == {:ok, 5}
    {:ok, _} = Node.start(:"my_app_#{System.pid()}", :shortnames)

    assert Hermod.call(MyApp.Text, :vowels, ["hello"]) == {:ok, 2}
    assert Hermod.call(MyApp.Text, :echo, [self()]) == {:ok, self()}

    assert GenServer.call(Counter, {:add, 1}) == {:ok, 6}

    {:ok, _, other} =
      :peer.start(%{
        name: :"other_#{System.pid()}",
        args: [~c"-setcookie", Atom.to_charlist(Node.get_cookie())]
      })

    {:ok, value} = GenServer.call(Counter, {:add, 1})
    here = {Counter, node()}
    assert :erpc.call(other, :gen_server, :call, [here, {:add, 1}]) == {:ok, value + 1}
    assert :erpc.call(other, :sys, :get_state, [here]) == %{value: value + 1}

    # The subscriber lives only for that call, and the worker is notified when it exits
    logged(~r/the subscriber is gone/, fn ->
      assert :erpc.call(other, :gen_server, :call, [here, :subscribe]) == :ok
    end)

    # The group leader of such a call is on the other node
    assert :erpc.call(other, :erpc, :call, [node(), MyApp.Text, :vowels, ["hello"]]) == 2
  end

  test "a node of the cluster is a child, too" do
    unless Node.alive?(), do: {:ok, _} = Node.start(:"my_app_#{System.pid()}", :shortnames)
    [_, host] = node() |> Atom.to_string() |> String.split("@")
    name = "member#{System.pid()}"
    member = :"#{name}@#{host}"

    supervisor =
      start_supervised!(%{
        id: Members,
        start:
          {Supervisor, :start_link,
           [[{:hermod, sname: name, without: ["pubsub", "pg"]}], [strategy: :one_for_one]]}
      })

    assert {:ok, _} = GenServer.call({:message_server, member}, {:connect, "ann"})
    assert Process.whereis(:message_server) == nil

    # A child that crashed is restarted
    monitor = Process.monitor({:message_server, member})
    [{_, child, _, _}] = Supervisor.which_children(supervisor)
    Process.exit(child, :kill)
    assert_receive {:DOWN, ^monitor, :process, _, _}
    eventually(fn -> Node.ping(member) == :pong end)

    stop_supervised!(Members)
    assert Node.ping(member) == :pang
  end
end
