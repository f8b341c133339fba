defmodule Hermod.Compiler.ConfigFilesTest do
  use ExUnit.Case, async: true

  test "a file that cannot be read counts as naming a sandbox" do
    # Not even root can read a folder.
    assert Hermod.Compiler.ConfigFiles.asks?(__DIR__, [:tiny], fn _ -> false end)
  end
end
