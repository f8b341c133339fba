defmodule GunzipTest do
  use ExUnit.Case
  @moduletag :capture_log
  @moduletag :tmp_dir

  # Each test gets a new worker, with enough time for a busy machine.
  # The file has 128 chunks, far more than a worker sends ahead.
  setup %{tmp_dir: folder} do
    Application.stop(:gunzip)
    start_supervised!({Gunzip, timeout: 60_000, grace: 60_000, start_timeout: 60_000})
    text = String.duplicate("a line of a log\n", 128 * 4096)
    path = Path.join(folder, "log.gz")
    File.write!(path, :zlib.gzip(text))
    %{path: path, text: text}
  end

  test "the stream has the whole file", %{path: path, text: text} do
    assert path |> Gunzip.gunzip() |> Enum.join() == text
  end

  test "a stream runs only in the block that has made it", %{path: path} do
    assert Hermod.isolate(Gunzip, fn -> path |> Gunzip.gunzip() |> Enum.count() end) == 128
    stream = Hermod.isolate(Gunzip, fn -> Gunzip.gunzip(path) end)
    assert_raise ArgumentError, ~r/only run in that block/, fn -> Enum.count(stream) end
  end

  test "stopping early keeps the worker", %{path: path} do
    os_pid = os_pid()
    assert [_, _, _] = path |> Gunzip.gunzip() |> Enum.take(3)
    await_idle()
    assert path |> Gunzip.gunzip() |> Enum.count() == 128
    assert os_pid() == os_pid
  end

  test "a file that is truncated, no gzip file or missing fails", %{path: path} do
    read = fn -> path |> Gunzip.gunzip() |> Stream.run() end
    File.write!(path, binary_part(File.read!(path), 0, 5000))
    assert_raise RuntimeError, "#{path}: unexpected end of file", read
    File.write!(path, "plain text")
    assert_raise RuntimeError, "#{path}: not in gzip format", read
    File.rm!(path)
    assert_raise RuntimeError, "#{path}: No such file or directory", read
  end

  test "a crash fails its stream, and the next one works", %{path: path} do
    crashing =
      path
      |> Gunzip.gunzip()
      |> Stream.with_index()
      |> Stream.each(fn {_, n} -> n == 0 and System.cmd("kill", ["-SEGV", "#{os_pid()}"]) end)

    assert %Hermod.Error{reason: {:signal, :sigsegv}} = catch_error(Stream.run(crashing))
    assert path |> Gunzip.gunzip() |> Enum.count() == 128
  end

  test "the input can be a stream", %{path: path, text: text} do
    assert path |> File.open!() |> IO.binstream(1000) |> inflated() == text
    assert inflated(for <<byte <- :zlib.gzip("a") <> :zlib.gzip("b")>>, do: <<byte>>) == "ab"
    assert ["", :zlib.gzip("a")] |> Stream.cycle() |> Stream.take(4) |> inflated() == "aa"

    assert ~w(a b c d)
           |> Stream.take(3)
           |> Stream.chunk_by(& &1)
           |> Stream.map(&:zlib.gzip/1)
           |> inflated() == "abc"

    assert inflated(MapSet.new([:zlib.gzip("a")])) == "a"
  end

  test "the input is closed once, when the consumer stops or the input raises" do
    input = &Stream.resource(fn -> nil end, &1, fn _ -> send(self(), :closed) end)
    endless = input.(&{[:zlib.gzip("a")], &1})
    assert endless |> Gunzip.inflate() |> Enum.take(2) == ["a", "a"]
    assert_received :closed
    assert catch_throw(inflated(input.(fn _ -> throw(:oops) end))) == :oops
    assert_received :closed
    refute_received :closed
  end

  test "input that is truncated or not in gzip format fails" do
    assert_raise RuntimeError, "unexpected end of input", fn -> inflated([<<31, 139>>]) end
    assert_raise RuntimeError, "incorrect header check", fn -> inflated(["plain text"]) end
    assert_raise ArgumentError, ~r/expected an Enumerable/, fn -> inflated("log.gz") end
  end

  defp inflated(input), do: input |> Gunzip.inflate() |> Enum.join()

  # A worker that is slow to stop is replaced if another call waits for it.
  defp await_idle do
    if hd(Hermod.info(Gunzip).programs).busy do
      Process.sleep(5)
      await_idle()
    end
  end

  defp os_pid, do: hd(Hermod.info(Gunzip).programs).os_pid
end
