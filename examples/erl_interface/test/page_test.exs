defmodule PageTest do
  use ExUnit.Case

  test "the manual prints the C code that these tests run" do
    page =
      File.read!(Path.join(System.get_env("HERMOD_GIT", "../.."), "docs/howto/erl-interface.md"))

    sources = Enum.map(Path.wildcard("c_src/*.{c,h}"), &File.read!/1)
    assert [_ | _] = blocks = Regex.scan(~r/^```c\n(.*?)^```/ms, page)

    for [_, block] <- blocks do
      assert Enum.any?(sources, &String.contains?(&1, block)), "not in c_src:\n#{block}"
    end
  end
end
