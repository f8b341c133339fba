defmodule MyApp.TypedTest do
  # Tests the functions that `use Hermod` generates from c_src/typed.c
  use ExUnit.Case
  alias MyApp.Typed

  @patient [timeout: 60_000, grace: 60_000, start_timeout: 60_000]

  defp start(options \\ []), do: start_supervised!({Typed, Keyword.merge(@patient, options)})

  defp configure(options) do
    Application.put_env(:my_app, Typed, options)
    on_exit(fn -> Application.delete_env(:my_app, Typed) end)
  end

  defp occupy_a_worker do
    {:ok, stream} = :hermod.stream(Typed, :count_from, [1])
    {:ok, 1} = :hermod.next(stream)
    stream
  end

  # A worker that is slow to return from a cancelled call is replaced, if another call waits.
  defp await_idle,
    do: MyApp.Facts.eventually(fn -> not Enum.any?(Hermod.info(Typed).programs, & &1.busy) end)

  defp reason(call), do: assert_raise(Hermod.Error, call).reason
  defp one_line(quoted), do: quoted |> Macro.to_string() |> String.replace(~r/\s+/, " ")

  describe "calls" do
    setup do
      start()
      :ok
    end

    test "give values, or results with HM_DEF_OK" do
      assert Typed.twice(21) == 42
      assert Typed.try_half(4) == {:ok, 2}
      assert Typed.try_half(3) == {:error, "3 is odd"}
      assert Typed.check_even(2) == :ok
      assert Typed.greeting() == nil
      place = %{__struct__: MyApp.Nowhere, name: "here", at: {1.0, 2.0}}
      assert Typed.same_place(place) == place
    end

    test "raise with the name of a wrong argument, or with the text of hm_fail" do
      assert_raise ArgumentError, "n: expected int, got :x", fn -> Typed.twice(:x) end

      assert_raise ArgumentError, "bytes[1]: expected uint8 (0..255), got 256", fn ->
        Typed.count_all([1, 256], %{})
      end

      assert_raise RuntimeError, "3 is odd", fn -> Typed.half(3) end
    end

    test "may leave out a last keyword list" do
      assert Typed.rounded(14) == 10
      assert Typed.rounded(14, up: true) == 20
      assert Typed.rounded(14, [step: 4], timeout: :infinity) == 12
    end

    test "take a timeout, and no unknown option" do
      assert reason(fn -> Typed.until_cancelled(timeout: 20) end) in [:timeout, :busy]
      assert_raise ArgumentError, ~r"last argument of twice/2", fn -> Typed.twice(1, timeuot: 5) end
    end

    test "go to the module's own function, which wraps the native one" do
      assert Typed.wrapped(500) == 101
      assert Typed.wrapped(1, 2) == 3
    end

    test "work with names that mean something else in Elixir" do
      assert Typed.max(1, 2) == 2
      assert apply(Typed, :Negate, [1, 2]) == -3
      assert Typed.end(7, []) == 7
      assert Typed.min(7) == 7
      refute function_exported?(Typed, :min, 2)
    end

    test "raise for a closed handle, and for one whose worker has crashed" do
      [closed, stale] = [Typed.new_cell(1), Typed.new_cell(2)]
      assert Task.await(Task.async(fn -> Typed.add_cells(closed, stale) end), :infinity) == 3
      assert Hermod.close(closed) == :ok
      assert reason(fn -> Typed.read_cell(closed) end) == :closed
      assert reason(&Typed.segfault/0) == {:signal, :sigsegv}
      assert Typed.read_cell(Typed.new_cell(3)) == 3
      assert reason(fn -> Typed.read_cell(stale) end) == :stale_handle
    end

    test "of streams are lazy, keep their worker, and raise" do
      workers = MyApp.Facts.os_pids(Typed)
      stream = Typed.count_from(5)
      assert Enum.take(stream, 3) == [5, 6, 7]
      await_idle()
      assert Enum.take(stream, 1) == [5]
      await_idle()
      assert Enum.to_list(Typed.halves([2, 4], timeout: 60_000)) == [1, 2]
      assert_raise RuntimeError, "3 is odd", fn -> Enum.to_list(Typed.halves([2, 3])) end
      assert_raise ArgumentError, "first: expected int, got :x", fn -> Enum.take(Typed.count_from(:x), 1) end
      assert MyApp.Facts.os_pids(Typed) == workers
      refute_received _
    end
  end

  test "two streams run side by side" do
    start(size: 2)

    assert Stream.zip(Typed.count_from(1), Typed.count_from(101)) |> Enum.take(50) ==
             Enum.zip(1..50, 101..150)
  end

  test "handles of two workers in one call raise" do
    start(size: 2)
    one = occupy_a_worker()
    first = Typed.new_cell(1)
    occupy_a_worker()
    :hermod.close_stream(one)
    second = Typed.new_cell(2)
    assert reason(fn -> Typed.add_cells(first, second) end) == :different_workers
  end

  test "the configuration has the options and the set-up" do
    configure(size: 2, setup: [greeting: "hello"])
    start()
    assert length(Hermod.info(Typed).programs) == 2
    assert Typed.greeting() == "hello"
  end

  test "a set-up that fails is the error of start_link" do
    Process.flag(:trap_exit, true)

    assert Typed.start_link([setup: [greeting: ""]] ++ @patient) ==
             {:error, {:setup, "the greeting is empty"}}
  end

  test "a child may have its name in a registry" do
    start_supervised!({Registry, keys: :unique, name: __MODULE__})
    [one, two] = for key <- [1, 2], do: {:via, Registry, {__MODULE__, key}}
    configure(name: one, setup: [greeting: "one"])
    start()
    pid = start(name: two, setup: [greeting: "two"])
    assert Typed.greeting() == "one"
    assert Typed.greeting(name: two) == "two"
    assert Typed.greeting(name: pid) == "two"
    assert Enum.take(Typed.count_from(1, name: two), 1) == [1]
    assert reason(fn -> Typed.greeting(name: {:via, Registry, {__MODULE__, 3}}) end) == :not_started
  end

  test "functions have specs" do
    {:ok, specs} = Code.Typespec.fetch_specs(Typed)
    specs = for {{name, _}, [spec]} <- specs, do: one_line(Code.Typespec.spec_to_quoted(name, spec))

    for spec <- [
          "twice(n :: integer()) :: integer()",
          "twice(n :: integer(), call_options :: [Hermod.call_option()]) :: integer()",
          "try_half(n :: integer()) :: {:ok, integer()} | {:error, String.t()}",
          "check_even(n :: integer()) :: :ok | {:error, String.t()}",
          "rounded(n :: integer()) :: integer()",
          "new_cell(value :: integer()) :: cell() | nil",
          "count_from(first :: integer()) :: Enumerable.t()"
        ],
        do: assert(spec in specs)
  end

  test "named types are types of the module" do
    {:ok, types} = Code.Typespec.fetch_types(Typed)
    types = for {:type, type} <- types, do: one_line(Code.Typespec.type_to_quoted(type))

    for type <- [
          "cell() :: Hermod.handle()",
          "bytes() :: [0..255]",
          "scores() :: %{optional(atom()) => -128..127}",
          "maybe_text() :: String.t() | nil",
          "node_t() :: {number(), number()}",
          "rounding() :: [up: boolean(), step: integer()]"
        ],
        do: assert(type in types)

    assert Enum.find(types, &(&1 =~ ~r/^place/)) =~ "MyApp.Nowhere"
  end

  test "functions have documentation with the names of their parameters" do
    {:docs_v1, _, _, _, _, _, docs} = Code.fetch_docs(Typed)

    assert {_, _, ["rounded(n, options)"], %{"en" => "Calls the native function `rounded`" <> _}, _} =
             List.keyfind(docs, {:function, :rounded, 2}, 0)
  end
end
