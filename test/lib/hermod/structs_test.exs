defmodule Hermod.StructsTest do
  use ExUnit.Case, async: true
  alias Hermod.Structs

  defmodule Match, do: defstruct([:id, :place, severity: :low])
  defmodule Place, do: defstruct(line: 1)

  defmodule Bill do
    @enforce_keys [:currency]
    defstruct [:cents, :currency]
  end

  @types [
    ~s|STRUCT(place, "Hermod.StructsTest.Place", (int, line))|,
    "OPTIONAL(maybe_place, place)",
    ~s|STRUCT(match, "Hermod.StructsTest.Match", (int, id), (maybe_place, place), (atom, severity))|,
    "LIST(matches, match)",
    "MAP(by_name, string, matches)",
    ~s|STRUCT(span, "", (int, from))|,
    ~s|STRUCT(tree, "No.Such.Tree", (list(tree), children))|
  ]

  defp plan(type) do
    {:ok, api} = :hermod_signature.check(@types)
    Structs.plan(type, api)
  end

  defp complete(value, type) do
    {typed, in_terms} = plan({:named, type})
    Structs.complete(value, typed, in_terms)
  end

  test "a type without a struct needs nothing" do
    assert plan({:list, {:named, "span"}}) == nil
  end

  test "a result whose fields agree is not copied" do
    matches = for id <- 1..3, do: %Match{id: id, place: %Place{line: id}}
    assert :erts_debug.same(complete(matches, "matches"), matches)
  end

  test "an older daemon's struct gets the defaults, and a newer one's loses its extra key" do
    assert complete({:ok, [%{__struct__: Match, id: 1, place: nil}]}, "matches") == {:ok, [%Match{id: 1}]}
    assert complete(Map.put(%Match{id: 1}, :set, "mail"), "match") == %Match{id: 1}
    assert complete(%{__struct__: Place, row: 5}, "place") == %Place{line: 1}
  end

  test "a struct that differs is found behind others that agree" do
    value = %{"a" => [], "b" => [%Match{id: 1}, %Match{id: 2, place: %{__struct__: Place}}]}

    assert complete(value, "by_name") == %{"a" => [], "b" => [%Match{id: 1}, %Match{id: 2, place: %Place{}}]}
  end

  test "a term keeps the application's own structs, and gets the defaults only in those of C" do
    samples = [%{__struct__: Match, id: nil}, %Place{}]
    own = [Map.put(%Place{}, :score, 3), Map.put(%Match{}, :score, 3), %{a: {1}}]
    assert :erts_debug.same(Structs.complete(own, [], samples), own)
    assert Structs.complete([%{__struct__: Match, id: 7} | own], [], samples) == [%Match{id: 7} | own]
  end

  test "a typed struct is completed beside a term that holds the application's own" do
    short = %{__struct__: Match, id: nil}
    own = [%Match{id: 9}, Map.put(%Match{}, :score, 3)]
    assert Structs.complete({own, %{short | id: 1}}, [short], [short]) == {own, %Match{id: 1}}
    assert Structs.complete({own, %{short | id: 1}}, [%Match{}], [%Match{}]) == {own, %Match{id: 1}}
  end

  test "each of several declarations for one module is completed" do
    samples = [%Match{}, %{__struct__: Match, id: nil}, Map.put(%Match{}, :set, nil)]
    whole = [%Match{}, %Match{}, %Match{}]
    assert Structs.complete(samples, samples, []) == whole
    assert Enum.to_list(Structs.complete_items(samples, samples)) == whole
  end

  test "a result that would lack an enforced key is a warning, and an argument is none" do
    short = %{__struct__: Bill, cents: nil}
    full = %Bill{currency: nil}
    verify = &ExUnit.CaptureIO.capture_io(:stderr, fn -> Structs.verify([short, full], &1, []) end)
    refute verify.([full]) =~ "currency"
    assert verify.([short]) =~ ~r/HM_STRUCT lacks a member: .*:currency/
  end

  test "a struct that the application lacks stays as it is" do
    tree = %{__struct__: No.Such.Tree, children: []}
    assert complete(tree, "tree") == tree
  end
end
