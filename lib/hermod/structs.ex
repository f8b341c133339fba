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
  # we complete only a struct that has exactly the keys of its declaration in C.

  @typedoc "A value of each `HM_STRUCT` that a result may hold, as its declaration writes it."
  @type samples :: [struct()]

  # ---- at compile time

  @doc """
  Returns the further arguments of `complete/3` for values of a type, or nil if they hold no struct.
  A `term` may hold any struct of the library, which `HM_MAKE` has written.
  """
  @spec plan(:hermod_signature.type(), :hermod_signature.api()) :: {samples(), [module()]} | nil
  def plan(type, %{types: types}) do
    parts = parts([type], types, [])
    typed = samples(parts)
    possible = if :term in parts, do: samples(Map.values(types)), else: typed
    if possible != [], do: {possible, typed |> Enum.map(& &1.__struct__) |> Enum.uniq()}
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
  `returned` has the modules of the structs in results. It runs when all modules are compiled.
  """
  @spec verify(samples(), [module()], Exception.stacktrace()) :: :ok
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

      if module in returned, do: verify_enforced(known, place)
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

  @doc "Returns the value with whole structs. `typed` has the modules that the value's type names."
  @spec complete(term(), samples(), [module()]) :: term()
  def complete(value, samples, typed) do
    partial =
      for %module{} = sample <- samples,
          module not in typed and not whole?(sample),
          into: %{},
          do: {module, Map.keys(sample)}

    if unseen(value, typed) == :differs or (partial != %{} and holds?(value, partial)),
      do: fill(value, rules(typed, partial)),
      else: value
  end

  @doc "Like `complete/3`, for a stream's items. Streams run only in workers, whose library is the compiled one."
  @spec complete_items(Enumerable.t(), samples()) :: Enumerable.t()
  def complete_items(stream, samples) do
    if Enum.all?(samples, &whole?/1), do: stream, else: Stream.map(stream, &complete(&1, samples, []))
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

  # Is there a struct with exactly the keys that `partial` has for its module?
  @spec holds?(term(), %{module() => [atom()]}) :: boolean()
  defp holds?([head | tail], partial), do: holds?(head, partial) or holds?(tail, partial)
  defp holds?(tuple, partial) when is_tuple(tuple), do: holds?(Tuple.to_list(tuple), partial)

  defp holds?(%module{} = struct, partial),
    do: Map.keys(struct) == partial[module] or holds?(Map.values(struct), partial)

  defp holds?(map, partial) when is_map(map),
    do: holds?(Map.keys(map), partial) or holds?(Map.values(map), partial)

  defp holds?(_, _), do: false

  # For each module, the keys that a struct must have to be completed, and the struct with its defaults
  @typep rules :: %{module() => {[atom()] | :any, struct()}}

  @spec rules([module()], %{module() => [atom()]}) :: rules()
  defp rules(typed, partial) do
    for {module, keys} <- Enum.into(typed, partial, &{&1, :any}),
        default = default(module),
        into: %{},
        do: {module, {keys, default}}
  end

  @spec fill(term(), rules()) :: term()
  defp fill([head | tail], rules), do: [fill(head, rules) | fill(tail, rules)]

  defp fill(tuple, rules) when is_tuple(tuple),
    do: tuple |> Tuple.to_list() |> fill(rules) |> List.to_tuple()

  defp fill(%module{} = struct, rules) when is_map_key(rules, module) do
    {keys, default} = rules[module]

    for {key, value} <- Map.to_list(struct),
        reduce: if(keys == :any or keys == Map.keys(struct), do: default, else: struct) do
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
