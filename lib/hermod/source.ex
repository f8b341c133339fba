defmodule Hermod.Source do
  @moduledoc """
  Passes an `Enumerable` to a C function that pulls its items.

  Generated functions do this by themselves. You need it only with `Hermod.call/4` and `Hermod.stream/4`.
  """

  @doc """
  Wraps an enumerable as an argument. It runs in the calling process, one item at a time, and is halted if the
  call ends first. Any other value is returned unchanged, and the call reports it as a bad argument.
  """
  @spec new(Enumerable.t() | term()) :: term()
  def new(list) when is_list(list), do: :hermod.source(list)
  def new(fun) when is_function(fun) and not is_function(fun, 2), do: fun

  def new(enumerable) do
    if Enumerable.impl_for(enumerable) do
      :hermod.source(fn
        :next -> enumerable |> Enumerable.reduce({:cont, []}, &{:suspend, [&1 | &2]}) |> step()
        :close -> :ok
      end)
    else
      enumerable
    end
  end

  # Stream.take/2 does not suspend at its last item, so one step can bring several items, and the end.
  defp step({:suspended, items, continue}), do: hand_out(Enum.reverse(items), continue)
  defp step({_ended, []}), do: :done
  defp step({_ended, items}), do: hand_out(Enum.reverse(items), fn _ -> {:done, []} end)

  defp hand_out([], continue), do: step(continue.({:cont, []}))

  defp hand_out([item | rest], continue) do
    {item,
     fn
       :next -> hand_out(rest, continue)
       :close -> continue.({:halt, []})
     end}
  end
end
