defmodule Re2Test do
  use ExUnit.Case
  @moduletag :capture_log

  # Each test gets a new worker, with enough time for a busy machine
  setup do
    Application.stop(:re2)
    start_supervised!({Re2, timeout: 60_000, start_timeout: 60_000})
    :ok
  end

  test "options are keywords, and a match is a struct or nil" do
    {:ok, re} = Re2.compile("(h)(e)", caseless: true)
    assert Re2.run(re, "oh HEllo") == %Re2.Match{from: 3, groups: ["H", "E"]}

    {:ok, re} = Re2.compile("(h)(x)?", [])
    assert Re2.run(re, "oh") == %Re2.Match{from: 1, groups: ["h", ""]}
    assert Re2.run(re, "OH") == nil
    assert Re2.run(re, "") == nil
  end

  test "an exception is an error, and keeps the worker" do
    {:ok, re} = Re2.compile("a", [])
    assert Re2.compile("(", []) == {:error, "missing ): ("}
    assert %Re2.Match{from: 0} = Re2.run(re, "a")
  end

  test "a wrong argument is named" do
    assert_raise ArgumentError, ~r/options.caseless: expected boolean, got 1/, fn ->
      Re2.compile("a", caseless: 1)
    end
  end

  test "after a crash old handles are stale, and new ones work" do
    {:ok, re} = Re2.compile("a", [])
    [%{os_pid: crashed}] = workers()
    System.cmd("kill", ["-SEGV", "#{crashed}"])
    wait_until(fn -> Enum.all?(workers(), &(&1.os_pid != crashed)) end)

    {:ok, new} = Re2.compile("a", [])
    assert %Re2.Match{from: 0} = Re2.run(new, "a")
    assert %Hermod.Error{reason: :stale_handle} = catch_error(Re2.run(re, "a"))
  end

  defp workers, do: Hermod.info(Re2).programs

  defp wait_until(fact) do
    with nothing when nothing in [nil, false] <- fact.() do
      Process.sleep(10)
      wait_until(fact)
    end
  end
end
