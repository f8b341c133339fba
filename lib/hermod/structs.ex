defmodule Hermod.Structs do
  @moduledoc false
  # Makes the structs that native code writes whole: they get the defaults of the fields that only the application
  # has, and lose the keys that it lacks.
  #
  # The fields can differ in two ways. The declaration in C may differ from `defstruct`, and a daemon may run another
  # version than the one that this application was compiled with. All values of one type in a result come from the same
  # code, so the first one tells for all. A result that is whole already is not copied, and is read only
  # until each of its struct types has occurred once.
  #
  # A `term` may also hold structs that came from the application, and those have to stay as they are. So there
  # we complete only a struct that has exactly the keys of a declaration in C, or that lacks a field.

  @typedoc "A value of each `HM_STRUCT` that a result may hold, as its declaration writes it."
  @type samples :: [struct()]

  # ---- at compile time

  @doc """
  Returns the structs that a type names and those that its terms may hold, or nil if there are none.
  A `term` may hold any struct of the library, which `HM_MAKE` has written.
  """
  @spec plan(:hermod_signature.type(), :hermod_signature.api()) :: {samples(), samples()} | nil
  def plan(type, %{types: types}) do
    parts = parts([type], types, [])
    typed = samples(parts)
    in_terms = if :term in parts, do: samples(Map.values(types)), else: []
    if typed != [] or in_terms != [], do: {typed, in_terms}
  end

  # Returns these types and all that occur in them. A struct of C++ may hold itself.
  @spec parts([term()], map(), [term()]) :: [term()]
  defp parts([], _, seen), do: seen

  defp parts([type | rest], types, seen) do
    if type in seen,
      do: parts(rest, types, seen),
      else: parts(inner(type, types) ++ rest, types, [type | seen])
  end

  @spec inner(term(), map()) :: [term()]
  defp inner({:named, name}, types), do: [Map.fetch!(types, name)]
  defp inner({kind, type}, _) when kind in [:list, :optional], do: [type]
  defp inner({kind, members}, _) when kind in [:tuple, :variant], do: members
  defp inner({:map, key, value}, _), do: [key, value]
  defp inner({:keywords, pairs}, _), do: Enum.map(pairs, &elem(&1, 1))
  defp inner({:struct, _, pairs}, types), do: inner({:keywords, pairs}, types)
  defp inner(_, _), do: []

  @spec samples([term()]) :: samples()
  defp samples(meanings) do
    for {:struct, module, pairs} <- meanings, module != "" do
      pairs
      |> Map.new(fn {name, _} -> {String.to_atom(name), nil} end)
      |> Map.put(:__struct__, :hermod_api.struct_module(module))
    end
  end

  @doc """
  Warns of members that results would lose, which are usually misspelt, and of enforced keys that they would lack.
  `returned` has the structs in results. It runs when all modules are compiled.
  """
  @spec verify(samples(), samples(), Exception.stacktrace()) :: :ok
  def verify(samples, returned, place) do
    for %module{} = sample <- samples,
        Code.ensure_loaded?(module) and function_exported?(module, :__struct__, 0) do
      {known, unknown} = Map.split(sample, Map.keys(module.__struct__()))

      for {name, _} <- unknown do
        IO.warn(
          "hermod: HM_STRUCT has the member #{name}, but %#{inspect(module)}{} has no such field, so results lack it",
          place
        )
      end

      if sample in returned, do: verify_enforced(known, place)
    end

    :ok
  end

  @spec verify_enforced(struct(), Exception.stacktrace()) :: term()
  defp verify_enforced(%module{} = sample, place) do
    struct!(module, Map.from_struct(sample))
  rescue
    error in ArgumentError -> IO.warn("hermod: HM_STRUCT lacks a member: " <> Exception.message(error), place)
  end

  # ---- at run time

  # The declarations of each module whose structs may need completing, and its struct with the defaults.
  # With `:any`, every struct of the module comes from C.
  @typep rules :: %{module() => {samples() | :any, struct()}}

  @doc "Returns the value with whole structs. The other arguments come from `plan/2`."
  @spec complete(term(), samples(), samples()) :: term()
  def complete(value, typed, []) do
    modules = typed |> Enum.map(& &1.__struct__) |> Enum.uniq()

    if Enum.all?(typed, &whole?/1) and unseen(value, modules) != :differs,
      do: value,
      else: fill(value, rules(Enum.map(modules, &{&1, :any})))
  end

  def complete(value, typed, in_terms) do
    rules = (typed ++ Enum.reject(in_terms, &whole?/1)) |> Enum.group_by(& &1.__struct__) |> rules()
    if rules != %{} and holds?(value, rules), do: fill(value, rules), else: value
  end

  @doc "Like `complete/3`, for a stream's items. Streams run only in workers, whose library is the compiled one."
  @spec complete_items(Enumerable.t(), samples()) :: Enumerable.t()
  def complete_items(stream, samples) do
    if Enum.all?(samples, &whole?/1), do: stream, else: Stream.map(stream, &complete(&1, [], samples))
  end

  @spec whole?(struct()) :: boolean()
  defp whole?(%module{} = struct) do
    default = default(module)
    default == nil or Map.keys(default) == Map.keys(struct)
  end

  # Checks the first struct of each of these modules. Returns the modules that the value does not hold.
  @spec unseen(term(), [module()] | :differs) :: [module()] | :differs
  defp unseen(_, modules) when modules in [[], :differs], do: modules
  defp unseen([head | tail], modules), do: unseen(tail, unseen(head, modules))
  defp unseen(tuple, modules) when is_tuple(tuple), do: unseen(Tuple.to_list(tuple), modules)

  defp unseen(%module{} = struct, modules) do
    if module in modules and not whole?(struct),
      do: :differs,
      else: unseen(Map.values(struct), List.delete(modules, module))
  end

  defp unseen(map, modules) when is_map(map), do: unseen_entries(:maps.next(:maps.iterator(map)), modules)
  defp unseen(_, modules), do: modules

  @spec unseen_entries(term(), [module()] | :differs) :: [module()] | :differs
  defp unseen_entries({key, value, rest}, [_ | _] = modules),
    do: unseen_entries(:maps.next(rest), unseen(value, unseen(key, modules)))

  defp unseen_entries(_, modules), do: modules

  @spec rules(Enumerable.t()) :: rules()
  defp rules(declarations) do
    for {module, samples} <- declarations,
        default = default(module),
        into: %{},
        do: {module, {samples, default}}
  end

  @spec from_c?(struct(), {samples() | :any, struct()} | nil) :: boolean()
  defp from_c?(_, nil), do: false
  defp from_c?(_, {:any, _}), do: true

  defp from_c?(struct, {samples, default}) do
    keys = Map.keys(struct)
    fields = Map.keys(default)
    keys != fields and (fields -- keys != [] or Enum.any?(samples, &(Map.keys(&1) == keys)))
  end

  # Is there a struct to complete?
  @spec holds?(term(), rules()) :: boolean()
  defp holds?([head | tail], rules), do: holds?(head, rules) or holds?(tail, rules)
  defp holds?(tuple, rules) when is_tuple(tuple), do: holds?(Tuple.to_list(tuple), rules)

  defp holds?(%module{} = struct, rules),
    do: from_c?(struct, rules[module]) or holds?(Map.values(struct), rules)

  defp holds?(map, rules) when is_map(map), do: holds?(Map.keys(map), rules) or holds?(Map.values(map), rules)
  defp holds?(_, _), do: false

  @spec fill(term(), rules()) :: term()
  defp fill([head | tail], rules), do: [fill(head, rules) | fill(tail, rules)]

  defp fill(tuple, rules) when is_tuple(tuple),
    do: tuple |> Tuple.to_list() |> fill(rules) |> List.to_tuple()

  defp fill(%module{} = struct, rules) when is_map_key(rules, module) do
    {_, default} = rule = rules[module]

    for {key, value} <- Map.to_list(struct), reduce: if(from_c?(struct, rule), do: default, else: struct) do
      %{^key => _} = whole -> %{whole | key => fill(value, rules)}
      whole -> whole
    end
  end

  defp fill(map, rules) when is_map(map), do: map |> Map.to_list() |> fill(rules) |> Map.new()
  defp fill(other, _), do: other

  # Returns nil if the application has no such struct. Searching the code path for it is slow, so that happens once.
  @spec default(module()) :: struct() | nil
  defp default(module) do
    cond do
      function_exported?(module, :__struct__, 0) -> module.__struct__()
      :erlang.module_loaded(module) or :persistent_term.get({__MODULE__, module}, false) -> nil
      Code.ensure_loaded?(module) -> default(module)
      true -> with :ok <- :persistent_term.put({__MODULE__, module}, true), do: nil
    end
  end
end
