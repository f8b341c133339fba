defmodule SampleTest do
  use ExUnit.Case

  # The callback of a log handler
  def log(%{meta: %{os_pid: os_pid}} = event, %{config: test}) do
    text = :logger_formatter.format(event, %{template: [:msg], single_line: false})
    send(test, {:report, os_pid, IO.chardata_to_string(text)})
  end

  def log(_event, _config), do: :ok

  setup tags do
    :ok = :logger.add_handler(:reports, __MODULE__, %{level: :error, config: self()})
    on_exit(fn -> :logger.remove_handler(:reports) end)
    Application.put_env(:sample, :build, tags[:build] || "release")
    Application.put_env(:sample, Sample, tags[:options] || [])
    :code.purge(Sample)
    {:module, _} = :code.load_file(Sample)

    path = System.fetch_env!("PATH")
    on_exit(fn -> System.put_env("PATH", path) end)
    if tags[:binutils] == false, do: System.put_env("PATH", "/nonexistent")
    :ok
  end

  defp report(function, fault) do
    %{os_pid: os_pid} = assert_raise(Hermod.Error, fn -> apply(Sample, function, [fault]) end)
    assert_receive {:report, ^os_pid, text}
    [locations, _] = String.split(text, "\n  during", parts: 2)
    refute locations =~ ~r/ _ZN| _R|[0-9a-f]{16}|\$|\.llvm/
    text
  end

  test "a panic raises what it raises in the VM, and the worker survives" do
    code = ~S|try do Sample.fail("panic") catch kind, why -> inspect({kind, why, hd(__STACKTRACE__)}) end|
    arguments = ["-r", "lib/sample.ex", "-e", "IO.write(#{code})"]
    {in_vm, 0} = System.cmd("elixir", arguments, stderr_to_stdout: true)
    worker = Sample.os_pid()
    {in_worker, _} = Code.eval_string(code)
    assert in_worker =~ ":nif_panicked"
    assert in_worker == List.last(String.split(in_vm, "\n"))
    assert Sample.fail_on_thread("panic") == false
    assert Sample.os_pid() == worker
  end

  test "a resource is dropped after its holder, and its binary stays valid" do
    test = self()
    text = String.duplicate("text", 100)
    bytes = Task.await(Task.async(fn -> Sample.bytes(Sample.open(text, test)) end), :infinity)
    assert_receive {"dropped", ^text}
    assert bytes == text
  end

  test "a thread sends a resource" do
    document = Sample.open("text", self())
    Sample.send_from_thread(self(), document)
    assert_receive {"sent", ^document}
  end

  for tags <- [
        [build: "release"],
        [build: "release", binutils: false, options: [sandbox: true]],
        [build: "debug"],
        [build: "debug", binutils: false]
      ] do
    describe inspect(tags) do
      @describetag tags
      @place if tags == [build: "debug"], do: "faults.rs:", else: "#{tags[:build]}.so+0x"

      test "a stack overflow names its function, on any thread" do
        for function <- [:fail, :fail_on_thread] do
          text = report(function, "overflow")
          assert text =~ ~r/SIGSEGV in <?sample::faults::Parser<(T|u8>)>::descend at \Q#{@place}\E/
          assert text =~ "\n  stack overflow"
        end
      end

      test "an abort names its function" do
        text = report(:fail, "abort")
        assert text =~ "SIGABRT in sample::faults::give_up at #{@place}"
        refute text =~ "stack overflow"
      end

      test "a failed allocation names its function" do
        text = report(:fail, "allocation")
        assert text =~ "SIGABRT in sample::faults::allocate at #{@place}"
        assert text =~ "\n  out of memory"
      end

      test "a panic that can't unwind names its function" do
        text = report(:fail, "double panic")
        assert text =~ "SIGABRT in sample::faults::abort_on_panic at #{@place}"
        assert text =~ "called from <sample::faults::Guard as core::ops::drop::Drop>::drop at"
        assert text =~ ~r/its last panic:\n.*faults.rs.*\n +the second panic/
      end
    end
  end

  @tag build: "debug", options: [env: [{"RUST_BACKTRACE", "full"}]]
  test "Rust's own backtrace does not hide a failed allocation" do
    text = report(:fail, "allocation")
    assert text =~ "\n  out of memory"
    assert text =~ "memory allocation of #{2 ** 60} bytes failed"
  end
end
