defmodule HermodTest do
  use ExUnit.Case

  setup_all do
    start_supervised!({PythonNode, "test/terms.py"})
    %{node: PythonNode.name("terms.py")}
  end

  test "each term has its value in Python, and comes back as it was", %{node: node} do
    for {term, shown} <- [
          {nil, "None"},
          {true, "True"},
          {false, "False"},
          {:größe, "Atom(text='größe')"},
          {"größe", "'größe'"},
          {"", "''"},
          {<<255, 0>>, "b'\\xff\\x00'"},
          {0, "0"},
          {-1, "-1"},
          {2 ** 31, "2147483648"},
          {-(2 ** 31), "-2147483648"},
          {2 ** 64, "18446744073709551616"},
          {-(2 ** 2100), "-#{2 ** 2100}"},
          {1.5, "1.5"},
          {{}, "()"},
          {{1, {"a"}}, "(1, ('a',))"},
          {[], "[]"},
          {~c"abc", "[97, 98, 99]"},
          {[1, [2.0]], "[1, [2.0]]"},
          {%{1 => [], {:a} => %{}}, nil},
          {self(), nil},
          {make_ref(), nil},
          # Only the part that Python cannot represent becomes a Term. The term around it is decoded as usual.
          {[1 | 2], "Term(data=b'l\\x00\\x00\\x00\\x01a\\x01a\\x02')"},
          {{<<1::3>>, "a"}, "(Term(data=b'M\\x00\\x00\\x00\\x01\\x03 '), 'a')"},
          {{&String.length/1, hd(Port.list()), %{[1] => 2}, fn -> node end, "a"}, nil},
          {Enum.reduce(1..1000, [], fn _, list -> [list] end), nil}
        ] do
      assert :erpc.call(node, Terms, :same, [term]) == term
      assert shown == nil or :erpc.call(node, Terms, :shown, [term]) == shown
    end
  end

  test "a list that ei has written in pieces is one list", %{node: node} do
    code = ~S"hermod._Term.of(hermod.Term(b'l\0\0\0\1a\7' * 9000 + b'j')).read() == [7] * 9000"
    assert :erpc.call(node, Terms, :made, [code])
  end

  test "who wants bytes gets bytes", %{node: node} do
    assert :erpc.call(node, :bytes, :shown, ["text"]) == "b'text'"
    assert GenServer.call({:terms, node}, "text") == "b'text'"
  end

  test "what is no term is an error with its reason", %{node: node} do
    for {code, reason} <- [
          {"{1}", "TypeError: a set is not an Erlang term: {1}"},
          {"float('nan')", "ValueError: not an Erlang term: nan"},
          {"Atom('a' * 256)", "ValueError: not an Erlang term: Atom("},
          {"'\\ud800'", "UnicodeEncodeError: "}
        ] do
      error = assert_raise ErlangError, fn -> :erpc.call(node, Terms, :made, [code]) end
      assert {:exception, %{message: message}, _} = error.original
      assert String.starts_with?(message, reason)
    end
  end

  test "a function that ends with SystemExit exits", %{node: node} do
    assert catch_exit(:erpc.call(node, Terms, :made, ["sys.exit('tired')"])) ==
             {:exception, "tired"}
  end

  test "functions have the arities that they take, and no others", %{node: node} do
    assert {:badrpc, {:EXIT, {:undef, _}}} = :rpc.call(node, Terms, :same, [])
    assert {:badrpc, {:EXIT, {:undef, _}}} = :rpc.call(node, Terms, :same, [1, 2])
  end

  test "sends to pids and names, from handlers only", %{node: node} do
    pid = GenServer.call({:terms, node}, {:send, self(), "to a pid"})
    assert_receive "to a pid"
    assert pid == :erpc.call(node, :erlang, :whereis, [:terms])

    Process.register(self(), :reader)
    GenServer.call({:terms, node}, {:send, {:reader, node()}, 1})
    assert_receive 1

    error = assert_raise ErlangError, fn -> :erpc.call(node, Terms, :misused, []) end
    assert inspect(error.original) =~ "only the handlers of a server can do this"
  end

  test "a state that is no term is shown as text", %{node: node} do
    assert :sys.get_state({:terms, node}) == "{'a set'}"
  end
end
