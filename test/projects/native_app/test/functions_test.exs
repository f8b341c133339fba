defmodule MyApp.FunctionsTest do
  use ExUnit.Case
  import Bitwise
  import MyApp.Facts

  defp start(options \\ []) do
    name = Module.concat(__MODULE__, "Child#{System.unique_integer([:positive])}")
    start_supervised!({Hermod, [name: name, otp_app: :my_app] ++ options})
    name
  end

  defp busy(name), do: Enum.count(Hermod.info(name).programs, & &1.busy)

  # Starts a call that hangs, in a separate process.
  defp hang(name, timeout) do
    before = busy(name)
    task = Task.async(fn -> Hermod.call(name, :hang, [], timeout) end)
    eventually(fn -> busy(name) > before end)
    task
  end

  test "a function is called like any other" do
    assert MyApp.Text.vowels("hello world") == 3
    assert Hermod.call(MyApp.Text, :vowels, ["hello world"]) == {:ok, 3}
  end

  test "terms come back as they went, also large ones" do
    terms = [1, -1.5, :atom, "text", ~c"list", {1, [2 | 3]}, %{a: self()}, make_ref(), 1 <<< 100]

    large = :binary.copy("x", 1 <<< 20)

    for term <- [large, {large, 1}, [large], <<large::binary, 1::1>> | terms] do
      assert Hermod.call(MyApp.Text, :echo, [term]) == {:ok, term}
    end
  end

  test "a large binary stays in the frame that brought it" do
    {:ok, binary} = Hermod.call(MyApp.Text, :echo, [:binary.copy("x", 1 <<< 20)])
    assert (:binary.referenced_byte_size(binary) - byte_size(binary)) in 1..1000
  end

  test "a wrong argument is the caller's exception, with its function in the stack" do
    MyApp.Text.vowels(:no_text)
  rescue
    error ->
      assert %ArgumentError{} = error
      assert [{MyApp.Text, :vowels, [:no_text], _} | callers] = __STACKTRACE__
      assert Enum.any?(callers, &match?({__MODULE__, _, _, [{:file, _} | _]}, &1))
  else
    value -> flunk("there was a value: #{inspect(value)}")
  end

  test "a function that the C code does not have is named" do
    assert_raise ArgumentError, ~r"exports no nothing/2", fn ->
      Hermod.call(MyApp.Text, :nothing, [1, 2])
    end
  end

  test "an argument larger than the program takes is system_limit, and the program stays" do
    name = start(args: ["--max-frame", "1M"])
    before = os_pids(name)
    text = :binary.copy("x", 1 <<< 20)
    assert_raise SystemLimitError, fn -> Hermod.call(name, :vowels, [text]) end
    assert Hermod.call(name, :vowels, ["hello"]) == {:ok, 2}
    assert os_pids(name) == before
  end

  test "a crash is the caller's error, the log names the line, and the next call works" do
    line = 1 + Enum.find_index(File.stream!("c_src/native.c"), &(&1 =~ "the line that the log has to name"))
    place = ~r/^MyApp.Text: the worker \(\d+\) ended: SIGSEGV in parse at native.c:#{line}/

    {_, meta} =
      logged(place, fn ->
        assert MyApp.Text.parse("x") == {:error, {:signal, :sigsegv}}
        assert MyApp.Text.vowels("hello world") == 3
      end)

    assert %{hermod: MyApp.Text, os_pid: os_pid} = meta
    refute runs?(os_pid)
  end

  test "last words arrive" do
    logged(~r/^MyApp.Text: about to fall$/, fn -> MyApp.Text.parse("x") end)
  end

  test "call! raises a sentence" do
    assert_raise Hermod.Error, "MyApp.Text.parse/1: the worker ended with SIGSEGV", fn ->
      Hermod.call!(MyApp.Text, :parse, ["x"])
    end
  end

  test "other ends: a status, a C++ exception, a stack without end" do
    assert Hermod.call(MyApp.Text, :quit, [3]) == {:error, {:exit_status, 3}}
    assert Hermod.call(MyApp.Text, :overflow, []) == {:error, {:signal, :sigsegv}}

    logged(~r/terminat.*std::out_of_range/, fn ->
      assert Hermod.call(MyApp.Text, :out_of_range, []) == {:error, {:signal, :sigabrt}}
    end)
  end

  test "thirty crashes in a row do not reach the application" do
    name = start()
    supervisor = Process.whereis(MyApp.Supervisor)
    for _ <- 1..30, do: assert(Hermod.call(name, :parse, ["x"]) == {:error, {:signal, :sigsegv}})
    assert Hermod.call(name, :vowels, ["hello"]) == {:ok, 2}
    assert Process.whereis(MyApp.Supervisor) == supervisor
  end

  test "no call after a crash or a timeout has the error of the one before" do
    # Each hung call spins until its grace period ends.
    name = start(grace: 10)

    for i <- 1..100 do
      assert {:error, {:signal, :sigsegv}} = Hermod.call(name, :parse, ["x"])
      assert Hermod.call(name, :add, [i, 1]) == {:ok, i + 1}
      assert Hermod.call(name, :hang, [], 2) in [{:error, :timeout}, {:error, :busy}]
      assert Hermod.call(name, :add, [i, 2]) == {:ok, i + 2}
    end
  end

  test "a timeout ends its own program only" do
    name = start(size: 2)
    [a, b] = Enum.sort(os_pids(name))
    hangs = hang(name, 2000)
    for i <- 1..200, do: assert(Hermod.call(name, :add, [i, 1]) == {:ok, i + 1})
    assert Task.await(hangs) == {:error, :timeout}
    eventually(fn -> length(os_pids(name) -- [a, b]) == 1 end)
  end

  test "who finds no free program in time is told so, and others are served" do
    name = start()
    hangs = hang(name, 2000)
    assert Hermod.call(name, :add, [1, 2], 50) == {:error, :busy}
    assert Hermod.call(name, :add, [1, 2], 30_000) == {:ok, 3}
    assert Task.await(hangs) == {:error, :timeout}
  end

  test "a caller that dies ends the work" do
    name = start()
    [os_pid] = os_pids(name)
    name |> hang(:infinity) |> Task.shutdown(:brutal_kill)
    eventually(fn -> not runs?(os_pid) end)
    assert Hermod.call(name, :add, [1, 2]) == {:ok, 3}
  end

  test "a caller that dies in the queue costs nothing" do
    name = start()
    [os_pid] = os_pids(name)
    works = hang(name, :infinity)
    waits = Task.async(fn -> Hermod.call(name, :hang, [], :infinity) end)
    eventually(fn -> Hermod.info(name).waiting == 1 end)
    Task.shutdown(waits, :brutal_kill)
    eventually(fn -> Hermod.info(name).waiting == 0 end)
    assert runs?(os_pid)
    assert Task.shutdown(works, :brutal_kill) == nil
    assert Hermod.call(name, :add, [1, 2]) == {:ok, 3}
  end

  test "a program that has too much memory is replaced between two calls" do
    name = start(max_memory: 150_000_000)
    [os_pid] = os_pids(name)

    logged(~r/more than max_memory/, fn ->
      for _ <- 1..2, do: assert({:ok, :ok} = Hermod.call(name, :leak, []))
    end)

    eventually(fn -> os_pids(name) not in [[], [os_pid]] end)
    eventually(fn -> not runs?(os_pid) end)
  end

  test "messages of a function come before its answer" do
    assert Hermod.call(MyApp.Text, :stream, [1000]) == {:ok, :ok}
    for i <- 1..1000, do: assert_received({:line, ^i})
  end

  test "wrong options are the user's exception, with the option that was meant" do
    assert_raise ArgumentError, ~r/unknown option sise, did you mean size\?/, fn ->
      Hermod.child_spec(name: X, otp_app: :my_app, sise: 2)
    end

    assert_raise ArgumentError, ~r/size cannot be 0/, fn ->
      Hermod.child_spec(name: X, otp_app: :my_app, size: 0)
    end
  end

  test "an application whose C code can't be loaded does not start, and says why" do
    Process.flag(:trap_exit, true)

    assert {:error, {:no_native_code, ~c"/nowhere/native.so", _}} =
             Hermod.start_link(name: Missing, load: "/nowhere/native.so")

    assert {:error, {:program, {:exit_status, 2}, [line | _]}} =
             Hermod.start_link(name: Missing, load: "mix.exs")

    assert line =~ "mix.exs"
    assert Hermod.call(Missing, :vowels, ["x"]) == {:error, :not_started}
  end

  test "stopping the child ends its programs in order" do
    name = start(size: 2)
    os_pids = os_pids(name)
    stop_supervised!(name)
    refute Enum.any?(os_pids, &runs?/1)
    assert Hermod.call(name, :add, [1, 2]) == {:error, :not_started}
  end

  test "every caller gets its own answer, whoever crashes and whoever is killed" do
    name = start(size: 2)

    outcomes =
      1..2000
      |> Task.async_stream(&one_of_many(name, &1), max_concurrency: 200, timeout: 120_000)
      |> Enum.frequencies()

    assert outcomes == %{{:ok, :right} => 1800, {:ok, :crashed} => 100, {:ok, :killed} => 100}
  end

  defp one_of_many(name, i) when rem(i, 20) == 0 do
    {:error, {:signal, :sigsegv}} = Hermod.call(name, :parse, ["x"], :infinity)
    :crashed
  end

  defp one_of_many(name, i) when rem(i, 20) == 1 do
    pid = spawn(fn -> Hermod.call(name, :hang, [], :infinity) end)
    Process.sleep(:erlang.phash2(i, 40))
    Process.exit(pid, :kill)
    :killed
  end

  defp one_of_many(name, i) do
    {:ok, sum} = Hermod.call(name, :add, [i, 1_000_000], :infinity)
    if sum == i + 1_000_000, do: :right, else: {:wrong, i, sum}
  end
end
