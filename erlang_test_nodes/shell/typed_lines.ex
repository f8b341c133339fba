defmodule TypedLines do
  @moduledoc "Lines that people type, run on two nodes: what they come to, side by side."

  @times 4

  @doc "The expressions of a file (see there). Samples are taken by the seed."
  @spec read(Path.t(), integer()) :: [String.t()]
  def read(path, seed) do
    :rand.seed(:exsss, seed)

    lines =
      path |> File.read!() |> String.split("\n", trim: true) |> Enum.reject(&String.starts_with?(&1, "#"))

    {samples, expressions} = Enum.split_with(lines, &String.starts_with?(&1, "@"))

    pools =
      samples
      |> Enum.map(fn "@" <> line -> line |> String.split(" ", parts: 2) |> List.to_tuple() end)
      |> Enum.group_by(&elem(&1, 0), &elem(&1, 1))

    places = Regex.compile!("\\b(" <> Enum.join(Map.keys(pools), "|") <> ")\\b")

    expressions
    |> Enum.flat_map(fn expression ->
      for _ <- 1..@times, do: Regex.replace(places, expression, &Enum.random(pools[&1]))
    end)
    |> Enum.uniq()
  end

  @doc "Those that come to something else on that node than on this one, with both outcomes."
  @spec differences(node(), [String.t()]) :: [{String.t(), term(), term()}]
  def differences(node, expressions) do
    for expression <- expressions,
        fun = typed(expression),
        {here, there} = {outcome(node(), fun), outcome(node, fun)},
        here !== there,
        do: {expression, here, there}
  end

  defp typed(expression) do
    {fun, _} = Code.eval_string("fn -> #{expression}\nend")
    fun
  end

  # Returns the outcome as a shell shows it: an error is its name and message.
  defp outcome(node, fun) do
    {:value, node |> :erpc.call(fun, 20_000) |> plain()}
  catch
    :error, {:exception, reason, stack} -> {:error, Exception.format_banner(:error, reason, stack)}
    kind, reason -> {kind, plain(reason)}
  end

  # Compares funs by what they are, not by where they were made.
  defp plain(fun) when is_function(fun) do
    if Function.info(fun, :type) == {:type, :external},
      do: fun,
      else: {:a_fun, Function.info(fun, :module), Function.info(fun, :arity)}
  end

  defp plain(reference) when is_reference(reference), do: :a_reference
  defp plain(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> plain() |> List.to_tuple()
  defp plain([head | tail]), do: [plain(head) | plain(tail)]
  defp plain(map) when is_map(map), do: :maps.map(fn _, value -> plain(value) end, map)
  defp plain(other), do: other
end
