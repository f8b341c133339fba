defmodule NxClient do
  @moduledoc """
  Replaces Nx in the tests. It builds tensors, and acts like `Nx.Serving.batched_run/2` of Nx 0.13.1 for a serving on other nodes.
  """

  @doc "The `:pg` scope that the Nx application starts."
  def start, do: :pg.start(Nx.Serving.PG)

  @doc "Up to Nx 0.9.2, all servings share the group `Nx.Serving`. In later releases, each has a group with its own name."
  def batched_run(name, input, group \\ nil), do: try_member(name, input, group || name, 3)

  defp try_member(_name, _input, _group, 0), do: exit(:noproc)

  defp try_member(name, input, group, tries) do
    members = :pg.get_members(Nx.Serving.PG, group)
    members == [] and exit(:noproc)

    tag = make_ref()
    node = node(Enum.random(members))
    args = [self(), tag, name, input]
    {_, monitor} = Node.spawn_monitor(node, Nx.Serving, :__distributed_batched_run__, args)

    receive do
      {:DOWN, ^monitor, :process, _, {^tag, result}} -> result
      {:DOWN, ^monitor, :process, _, :noproc} -> try_member(name, input, group, tries - 1)
      {:DOWN, ^monitor, :process, _, reason} -> exit(reason)
    end
  end

  @doc "Builds a tensor of 32-bit floats from a list, or from a list of rows."
  def tensor([row | _] = rows) when is_list(row),
    do: tensor(floats(Enum.concat(rows)), {length(rows), length(row)})

  def tensor(row), do: tensor(floats(row), {length(row)})

  def tensor(binary, shape) do
    %{
      __struct__: Nx.Tensor,
      data: %{__struct__: Nx.BinaryBackend, state: binary},
      type: {:f, 32},
      shape: shape,
      names: List.duplicate(nil, tuple_size(shape)),
      vectorized_axes: []
    }
  end

  def floats(list), do: for(x <- list, into: <<>>, do: <<x::float-32-native>>)
end
