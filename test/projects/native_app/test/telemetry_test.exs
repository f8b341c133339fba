defmodule MyApp.TelemetryTest do
  use ExUnit.Case

  setup do
    Process.register(self(), :telemetry_listener)
    :ok
  end

  test "a call is told with its time and its wait" do
    assert Hermod.call(MyApp.Text, :vowels, ["hello"]) == {:ok, 2}
    assert_received {[:hermod, :call, :start], %{system_time: _}, %{telemetry_span_context: span} = about}
    assert about == %{name: MyApp.Text, function: :vowels, arity: 1, telemetry_span_context: span}

    assert_received {[:hermod, :call, :stop], %{duration: duration, queue_time: waited},
                     %{result: :ok, returned_error: false, arity: 1, telemetry_span_context: ^span}}

    assert duration > waited and waited >= 0

    assert_raise ArgumentError, fn -> Hermod.call(MyApp.Text, :vowels, [:no_text]) end

    assert_received {[:hermod, :call, :exception], %{duration: _},
                     %{kind: :error, reason: :badarg, stacktrace: [_ | _]}}
  end

  test "an error that the function returns is marked" do
    start_supervised!(MyApp.Typed)
    assert {:error, _} = MyApp.Typed.try_half(3)
    assert_received {[:hermod, :call, :stop], _, %{result: :ok, returned_error: true}}
  end

  test "a stream has one span, however it ends" do
    start_supervised!(MyApp.Typed)
    assert Enum.to_list(MyApp.Typed.halves([2, 4])) == [1, 2]
    assert_received {[:hermod, :stream, :start], _, %{function: :halves, telemetry_span_context: span}}
    assert_received {[:hermod, :stream, :stop], %{items: 2}, %{result: :ok, telemetry_span_context: ^span}}

    assert Enum.take(MyApp.Typed.count_from(1), 3) == [1, 2, 3]
    assert_received {[:hermod, :stream, :stop], %{items: 3}, %{result: :ok, telemetry_span_context: other}}
    assert other != span

    assert_raise RuntimeError, fn -> Enum.to_list(MyApp.Typed.halves([2, 3])) end
    assert_received {[:hermod, :stream, :exception], %{items: 1}, %{kind: :error}}
    refute_received {[:hermod, :stream, :stop], _, _}
  end

  test "info has the memory and the handles of each worker" do
    start_supervised!({MyApp.Typed, name: :measured, module: MyApp.Typed, size: 1})
    assert [%{memory: bytes, handles: 0}] = Hermod.info(:measured).programs
    assert bytes in 100_000..1_000_000_000

    cells = for n <- 1..3, do: MyApp.Typed.new_cell(n, name: :measured)
    assert [%{handles: 3}] = Hermod.info(:measured).programs
    assert Enum.map(cells, &MyApp.Typed.read_cell(&1, name: :measured)) == [1, 2, 3]
  end

  # A shared child could still report the workers that earlier tests have crashed.
  test "so are the beginning and the end of a program" do
    start_supervised!({Hermod, name: __MODULE__, otp_app: :my_app})
    assert_receive {[:hermod, :program, :start], _, %{name: __MODULE__, os_pid: os_pid}}
    assert {:error, error} = Hermod.call(__MODULE__, :quit, [3])
    assert_received {[:hermod, :call, :stop], _, %{result: {:error, ^error}}}

    assert_receive {[:hermod, :program, :stop], _,
                    %{name: __MODULE__, os_pid: ^os_pid, reason: {:exit_status, 3}}}

    assert_receive {[:hermod, :program, :start], _, %{name: __MODULE__, os_pid: next}}
    assert next != os_pid
  end
end
