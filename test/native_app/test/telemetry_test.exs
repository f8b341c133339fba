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

  test "so are the beginning and the end of a program" do
    assert {:error, error} = Hermod.call(MyApp.Text, :quit, [3])
    assert_received {[:hermod, :call, :stop], _, %{result: {:error, ^error}}}

    assert_receive {[:hermod, :program, :stop], _,
                    %{name: MyApp.Text, os_pid: os_pid, reason: {:exit_status, 3}}},
                   5000

    assert_receive {[:hermod, :program, :start], _, %{name: MyApp.Text, os_pid: next}}, 5000
    assert next != os_pid
  end
end
