defmodule LuaTest do
  use ExUnit.Case
  @moduletag :capture_log

  # Each test gets a new worker, with enough time for a busy machine.
  setup do
    Application.stop(:lua)
    start_supervised!({Lua, timeout: 60_000, grace: 60_000, start_timeout: 60_000})
    :ok
  end

  defp price(item), do: Map.fetch!(%{"tea" => 2.5, "cake" => 4, "water" => :free}, item)

  test "a script asks for prices" do
    assert Lua.eval("return 2 * price('tea') + price('cake')", &price/1) == {:ok, 9.0}
    assert Lua.eval("return coroutine.wrap(price)('tea')", &price/1) == {:ok, 2.5}
  end

  test "the caller gets the function's exception" do
    assert_raise KeyError, fn -> Lua.eval("return price('gold')", &price/1) end
    assert_raise KeyError, fn -> Lua.eval("pcall(price, 'gold') return 1", &price/1) end
  end

  test "a price has to be a number" do
    assert_raise ArgumentError, ~r/callback price: expected double, got :free/, fn ->
      Lua.eval("return price('water')", &price/1)
    end
  end

  test "a script's errors are returned" do
    assert {:error, "script:1: unexpected symbol" <> _} = Lua.eval("return +", &price/1)
    assert {:error, "script:1: bad argument" <> _} = Lua.eval("price()", &price/1)
    assert Lua.eval("error({})", &price/1) == {:error, "the script has failed"}
    assert Lua.eval("return {}", &price/1) == {:error, "the script has to return a number"}
  end

  test "an endless script times out" do
    assert_raise Hermod.Error, fn -> Lua.eval("while true do end", &price/1, timeout: 100) end
    assert Lua.eval("return 1", &price/1) == {:ok, 1.0}
  end
end
