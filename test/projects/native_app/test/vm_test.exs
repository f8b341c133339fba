defmodule MyApp.VmTest do
  # Tests what happens to workers when their VM is killed.
  use ExUnit.Case
  import MyApp.Facts

  test "no program outlives its VM: idle, busy or hung" do
    code = """
    {:ok, _} = Application.ensure_all_started(:my_app)
    for name <- [MyApp.Busy, MyApp.Hung], do: {:ok, _} = Hermod.start_link(name: name, otp_app: :my_app)
    spawn(fn -> Hermod.call(MyApp.Busy, :nap, [60_000], :infinity) end)
    spawn(fn -> Hermod.call(MyApp.Hung, :hang, [], :infinity) end)
    names = [MyApp.Text, MyApp.Native, MyApp.Busy, MyApp.Hung]
    busy = fn -> Enum.count(names, &Enum.any?(Hermod.info(&1).programs, fn p -> p.busy end)) end
    Stream.repeatedly(busy) |> Enum.find(&(&1 == 2))
    IO.puts(Enum.join([System.pid() | for(name <- names, p <- Hermod.info(name).programs, do: p.os_pid)], " "))
    Process.sleep(:infinity)
    """

    paths = Enum.flat_map(Path.wildcard("#{Mix.Project.build_path()}/lib/*/ebin"), &["-pa", &1])

    vm =
      Port.open({:spawn_executable, System.find_executable("elixir")}, [
        :binary,
        :stderr_to_stdout,
        line: 1000,
        args: paths ++ ["-e", code]
      ])

    assert_receive {^vm, {:data, {:eol, line}}}
    [vm_pid | programs] = line |> String.split() |> Enum.map(&String.to_integer/1)
    assert length(programs) == 5
    assert Enum.all?(programs, &runs?/1)

    {_, 0} = System.cmd("kill", ["-KILL", to_string(vm_pid)])
    eventually(fn -> not Enum.any?(programs, &runs?/1) end)
  end
end
