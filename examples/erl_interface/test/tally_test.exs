defmodule TallyTest do
  use ExUnit.Case

  setup %{command: [program | options]} do
    name = "tally#{System.pid()}_#{System.unique_integer([:positive])}"
    cookie = Base.encode16(:rand.bytes(16))
    settings = [:binary, :exit_status, line: 1000, args: options ++ [name, cookie]]
    port = Port.open({:spawn_executable, Path.expand(program)}, settings)

    assert_receive {^port, {:data, {:eol, line}}}
    [full_name, "is", "ready"] = String.split(line)
    node = String.to_atom(full_name)
    Node.set_cookie(node, String.to_atom(cookie))
    assert Node.connect(node)
    # `after` exits when its port closes. The other programs exit when their client disconnects.
    on_exit(fn -> Node.disconnect(node) end)
    %{node: node, port: port, cookie: cookie}
  end

  for command <- [~w(before), ~w(after --hidden --with-parent), ~w(own_main)] do
    describe hd(command) do
      @describetag command: command

      test "is hidden", %{node: node} do
        assert node in Node.list(:hidden)
      end

      test "answers each of many senders", %{node: node} do
        tasks = for _ <- 1..100, do: Task.async(Tally, :add, [node, 1])
        assert Enum.sort(Task.await_many(tasks, :infinity)) == for(n <- 1..100, do: {:ok, n})
      end

      test "sends to a pid from the request, and encodes the sender", %{node: node} do
        assert Tally.add(node, -5_000_000_000) == {:ok, -5_000_000_000}
        sender = spawn(Tally, :report, [node, self()])
        assert_receive {:report, ^sender, -5_000_000_000}
      end

      test "refuses a bad request and keeps its total", %{node: node} do
        assert Tally.add(node, 1) == {:ok, 1}

        for amount <- [:one, 2 ** 63 - 1, 2 ** 64, :binary.copy("x", 200_000)] do
          assert Tally.add(node, amount) == {:error, :badarg}
        end

        assert Tally.add(node, 1) == {:ok, 2}
      end
    end
  end

  for program <- ~w(before own_main) do
    @tag command: [program]
    test "#{program} exits when its client disconnects", %{node: node, port: port} do
      assert Tally.add(node, 1) == {:ok, 1}
      assert Node.disconnect(node)
      assert_receive {^port, {:exit_status, 0}}
    end
  end

  @tag command: ~w(own_main)
  test "own_main stays when another node disconnects", %{node: node, cookie: cookie} do
    visit = "true = net_kernel:connect_node('#{node}'), halt()."
    options = ~w(-noinput -sname visitor#{System.pid()} -setcookie #{cookie} -eval)
    assert {_, 0} = System.cmd("erl", options ++ [visit])
    assert Tally.add(node, 1) == {:ok, 1}
  end
end
