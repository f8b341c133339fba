defmodule MyApp.RerunTest do
  use ExUnit.Case
  import ExUnit.CaptureIO
  import MyApp.Facts

  alias Mix.Tasks.Hermod.Rerun

  @moduletag :tmp_dir
  @moduletag :capture_log

  setup %{tmp_dir: folder} do
    options = [name: Saving, otp_app: :my_app, save_crashes: folder, timeout: 60_000, start_timeout: 60_000]
    start_supervised!({Hermod, options})
    %{worker: hd(os_pids(Saving))}
  end

  defp saved(folder), do: eventually(fn -> List.first(Path.wildcard(folder <> "/*.crash")) end)

  test "the exception leads to the report, and the task repeats the call", %{tmp_dir: folder, worker: worker} do
    Logger.metadata(request_id: "F1")

    {_, meta} =
      logged(~r/\(#{worker}\) ended: SIGSEGV/, fn ->
        assert %Hermod.Error{os_pid: ^worker} = catch_error(Hermod.call!(Saving, :parse, ["x"]))
      end)

    assert {meta.os_pid, meta.caller, meta.request_id} == {worker, self(), "F1"}
    assert %Hermod.Error{os_pid: nil} = catch_error(Hermod.call!(Saving, :parse, ["x"], 0))

    assert capture_io(fn -> assert catch_exit(Rerun.run([saved(folder)])) == {:shutdown, 2} end) =~
             "The call failed with {:signal, :sigsegv}"

    assert_raise Mix.Error, ~r/not a call/, fn -> Rerun.run(["mix.exs"]) end
  end

  test "a stream is saved", %{tmp_dir: folder, worker: worker} do
    kill = fn item -> if item == 1, do: :os.cmd(~c"kill -KILL #{worker}") end
    stream = Hermod.stream(Saving, :count_from, [1])
    assert %Hermod.Error{os_pid: ^worker} = catch_error(Enum.each(stream, kill))

    file = saved(folder)
    assert {:ok, %{kind: :stream, function: :count_from, arguments: [1]} = call} = :hermod_rerun.read(file)
    {:ok, bytes} = :hermod_crash_file.encode(%{call | function: :halves, arguments: [[2, 4]]})
    File.write!(file, bytes)
    assert capture_io(fn -> Rerun.run([file]) end) =~ ~r/^Repeating .*\nThe stream ended after 2 items/

    refused = fn -> assert_raise Mix.Error, ~r/not ready/, fn -> Rerun.run([file, "--child", ":none"]) end end
    assert capture_io(refused) == ""
  end

  may_attach? = File.read("/proc/sys/kernel/yama/ptrace_scope") in [{:ok, "0\n"}, {:error, :enoent}]
  @tag skip: !may_attach?
  test "gdb stops at the crash and takes commands", %{tmp_dir: folder} do
    {:error, _} = Hermod.call(Saving, :parse, ["x"])
    rerun = fn -> assert catch_exit(Rerun.run([saved(folder), "--gdb"])) == {:shutdown, 2} end
    assert capture_io("print 6 * 7\n", rerun) =~ ~r/#0 .*parse .*native\.c:\d+.*\$1 = 42/s
  end
end
