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
        :next -> enumerable |> Enumerable.reduce({:cont, []}, fn item, _ -> {:suspend, [item]} end) |> step()
        :close -> :ok
      end)
    else
      enumerable
    end
  end

  defp step({:suspended, [item], continue}) do
    {item,
     fn
       :next -> step(continue.({:cont, []}))
       :close -> continue.({:halt, []})
     end}
  end

  # Stream.take/2 ends together with its last item.
  defp step({_ended, [item]}), do: {item, fn _ -> :done end}
  defp step({_ended, []}), do: :done
end
