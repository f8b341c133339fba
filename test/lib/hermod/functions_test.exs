defmodule Hermod.FunctionsTest do
  use ExUnit.Case, async: true

  test "a module for a node refuses a stream at compile time" do
    library = Path.join(System.tmp_dir!(), "hermod_stream_#{System.pid()}.so")
    on_exit(fn -> File.rm(library) end)
    File.write!(library, "\x7Fhermod1 STREAM(count, (int, n))\0")

    for place <- ["sidecar: :native", "node: :text@host"] do
      source = "defmodule Refused, do: use(Hermod, load: #{inspect(library)}, #{place})"
      assert_raise CompileError, ~r{count/1 is a stream}, fn -> Code.compile_string(source) end
    end
  end
end
