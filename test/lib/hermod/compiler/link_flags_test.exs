defmodule Hermod.Compiler.LinkFlagsTest do
  use ExUnit.Case, async: true

  alias Hermod.Compiler.LinkFlags

  test "a library may be in any folder of -L, shared or static" do
    inputs = LinkFlags.possible_inputs(~w(-Lone -L two -lz))
    for path <- ~w(one/libz.so one/libz.a two/libz.so two/libz.a), do: assert(path in inputs)
  end

  test "-l: names exactly one file" do
    assert LinkFlags.possible_inputs(~w(-Lone -l:libz.so.1)) == ["one/libz.so.1"]
  end

  test "a file in a linker option is an input" do
    assert LinkFlags.possible_inputs(["-Wl,--version-script=#{__ENV__.file}"]) == [__ENV__.file]
  end

  test "no C++ runtime is added to C, or to a library that names the shared one" do
    assert LinkFlags.static_runtime(false, []) == []
    assert LinkFlags.static_runtime(true, ["-lstdc++"]) == []
  end
end
