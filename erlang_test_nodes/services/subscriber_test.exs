defmodule SubscriberTest do
  @moduledoc "The subscriber that docs/guide/built-in-servers.md prints hears its topic again after each mishap."
  use ExUnit.Case

  if :target.kind() != :hermod, do: @moduletag(skip: "a BEAM has no pubsub service")

  setup_all do
    page = File.read!(Path.join(System.fetch_env!("TEST_ROOT"), "docs/guide/built-in-servers.md"))
    [_, source] = Regex.run(~r/^(# subscriber\.exs\n.*?)^```/ms, page)
    [{module, _}] = Code.compile_string(source)
    %{subscriber: module}
  end

  test "it survives a late start, a restart of the service, a lost connection and a killed node", context do
    name = :target.unique(~c"news")
    node = :"#{name}@#{:target.host()}"
    service = {:pubsub, node}
    {:ok, subscriber} = GenServer.start_link(context.subscriber, {service, "news.*"})
    {:ok, output} = StringIO.open("")
    Process.group_leader(subscriber, output)

    target = start_node(name)
    publish(service, :late, output)

    GenServer.stop(service)
    publish(service, :service, output)

    assert Node.disconnect(node)
    publish(service, :connection, output)

    :target.kill(target)
    Until.true?(fn -> node not in Node.list() and not List.keymember?(:target.epmd_names(), name, 0) end)
    start_node(name)
    publish(service, :node, output)

    assert {_, ":late\n:service\n:connection\n:node\n"} = StringIO.contents(output)
  end

  defp start_node(name) do
    target = :target.start(:hermod, %{name: name, subject: false})
    on_exit(fn -> :target.stop(target) end)
    target
  end

  # A message without a recipient is not kept, so the subscriber prints each tag once.
  defp publish(service, tag, output) do
    Until.true?(fn -> recipients(service, tag) == 1 end, "a subscription")
    Until.true?(fn -> elem(StringIO.contents(output), 1) =~ inspect(tag) end, "the delivery")
  end

  defp recipients(service, tag) do
    GenServer.call(service, {:publish, "news.1", tag})
  catch
    :exit, {:noproc, _} -> 0
  end
end
