defmodule MyApp.SanitizerTest do
  # HERMOD_SANITIZE=address mix test --only sanitizer
  use ExUnit.Case
  import MyApp.Facts

  @moduletag :sanitizer

  test "what AddressSanitizer finds is in the log, with its place, and the next call works" do
    line = 1 + Enum.find_index(File.stream!("c_src/native.c"), &(&1 =~ "one past the end"))

    logged(~r/native.c:#{line}/, fn ->
      logged(~r/heap-buffer-overflow/, fn -> assert {:error, _} = Hermod.call(MyApp.Text, :beyond, []) end)
    end)

    assert Hermod.call(MyApp.Text, :vowels, ["hello"]) == {:ok, 2}
  end
end
