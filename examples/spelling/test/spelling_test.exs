defmodule SpellingTest do
  use ExUnit.Case
  @moduletag :capture_log

  test "the dictionary comes from the configuration" do
    assert correct("spelling")
    refute correct("speling")
  end

  test "a missing dictionary fails the start" do
    Process.flag(:trap_exit, true)
    setup = Keyword.put(Application.fetch_env!(:spelling, Spelling)[:setup], :words, "no.dic")

    assert Spelling.start_link(name: Other, setup: setup, start_timeout: 60_000) ==
             {:error, {:setup, "cannot read no.dic"}}
  end

  test "after a crash the new workers load the dictionary again" do
    wait_until(fn -> Enum.all?(workers(), &is_integer(&1.os_pid)) end)
    crashed = Enum.map(workers(), & &1.os_pid)
    System.cmd("kill", ["-SEGV" | Enum.map(crashed, &to_string/1)])
    wait_until(fn -> Enum.all?(workers(), &(&1.os_pid not in crashed)) end)
    assert correct("spelling")
  end

  defp correct(word), do: Spelling.correct(word, timeout: :infinity)

  defp workers, do: Hermod.info(Spelling).programs

  defp wait_until(fact) do
    with nothing when nothing in [nil, false] <- fact.() do
      Process.sleep(10)
      wait_until(fact)
    end
  end
end
