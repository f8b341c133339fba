# Runs the commands on pages of the manual, and compares their output: elixir pages.exs PAGE[,PAGE]... ...
#
# A page's blocks show what a reader sees who follows it from top to bottom, in terminals that stay open.
# Pages that are joined by commas share their terminals and their project.
#
#   ```console   Lines with `$ ` are commands, and the others are their output. A command may run until Ctrl-C
#                (`^C` on its own line) or the end of the page. The next block begins once it has printed its
#                lines. A block without a command shows that terminal's later output.
#   ```elixir    Lines with `iex> ` go to the most recently started iex. If the page shows no result for a
#                line, any value is accepted.
#   a file       Its first line is a comment with its path, such as dice.c. A file in test/ is run by ExUnit.
#
# Any other block is skipped, and so is a block below the line `<!-- not played: REASON -->`. Below
# `<!-- exits with 1 -->`, a block's commands have to exit with that status instead of 0.
#
# The pages of docs/native run in a Mix project (project.exs), and get `iex -S mix` when they need it.
#
# For other pages, the node of `make run` runs from the beginning. If they start no iex, they get one that is
# connected to that node, with the node's name in `node`. `hermod start` without a name replaces that node. A
# command that is still running is stopped when it is typed again.
#
# `...` matches anything. Pids, references, times, ports and amounts may differ from the page, and `vm` stands
# for this machine. `make run` only starts the node. `make test` and lines with sudo are skipped.

for part <- ~w(terminal page printed project), do: Code.require_file("#{part}.exs", __DIR__)

defmodule Player do
  @moduledoc false

  @patience 60_000
  @patience_with_mix 600_000
  @goes_on ~r/^(iex|\.\/\w+|hermod (start|chat|watch|trace|top|sub))\b/

  @node ~r/^(\.\/\w+|hermod start)\b/

  @doc "Plays pages in the same terminals, and returns how many steps they had"
  @spec play(Path.t(), [Path.t()]) :: non_neg_integer()
  def play(tree, pages) do
    texts = Enum.map(pages, &read(Path.join(tree, &1)))
    blocks = Enum.map(texts, &Page.blocks/1)
    native? = String.starts_with?(hd(pages), "docs/native/")
    if native?, do: Project.create(tree, Enum.concat(blocks))

    state = %{page: hd(pages), native?: native?, terminals: [], running: %{}, shell: nil, status: 0, steps: 0}
    state = if native?, do: state, else: command({"hermod start", ""}, 1, state)
    state = if native? or hd(texts) =~ "\n$ iex", do: state, else: connect(state)
    state = pages |> Enum.zip(blocks) |> Enum.reduce(state, &page/2)
    Enum.each(state.terminals, &close/1)
    # The next pages use the same node names.
    for terminal <- state.terminals, do: wait(terminal, {"kill", 0, state}, "", &(elem(&1, 1) != nil))
    state.steps
  end

  defp read(file) do
    text = File.read!(file)

    text =
      text
      |> String.replace(~r/\bme@vm/, "me@" <> Printed.beam_host())
      |> String.replace("@vm", "@" <> host())

    text = String.replace(text, "4711", "#{free_port()}")

    if System.get_env("NO_LANDLOCK"),
      do:
        text
        |> String.replace("sandbox: [", "sandbox: [optional: true, ")
        |> String.replace("sandbox: true", "sandbox: [optional: true]"),
      else: text
  end

  defp page({page, blocks}, state) do
    shell = state.running["iex --sname me"] || state.shell
    Enum.reduce(blocks, %{state | page: page, shell: shell}, &block/2)
  end

  defp connect(state) do
    state = command({"iex --sname me", ""}, 1, state)
    expression({"node = :\"hermod@#{host()}\"; true = Node.connect(node)", ""}, 1, state)
  end

  # Replaces a port on the page. The ports after epmd's belong to this run (test/support/beam.sh).
  defp free_port, do: String.to_integer(System.fetch_env!("ERL_EPMD_PORT")) + 1

  defp host do
    {:ok, name} = :inet.gethostname()
    name |> to_string() |> String.split(".") |> hd()
  end

  defp block({"console", line, lines}, state),
    do: lines |> Page.steps("$ ", "> ") |> Enum.reduce(state, &command(&1, line, &2))

  defp block({"console exits with " <> status, line, lines}, state),
    do: %{block({"console", line, lines}, %{state | status: String.to_integer(status)}) | status: 0}

  defp block({"elixir", line, ["# test/" <> file | _] = lines}, state) do
    unless state.native?, do: write("test/#{file}", lines)
    load = ~s[ExUnit.start(autorun: false); Code.require_file("test/#{file}")]

    expression(
      {load <> "; true = match?(%{failures: 0, total: n} when n > 0, ExUnit.run())", ""},
      line,
      state
    )
  end

  defp block({"elixir", line, lines}, state) do
    if Enum.any?(lines, &String.starts_with?(&1, "iex> ")),
      do: lines |> Page.steps("iex> ", "...> ") |> Enum.reduce(state, &expression(&1, line, &2)),
      else: state
  end

  defp block({_, _, lines}, state) do
    if path = Page.file(lines), do: write(path, lines)
    state
  end

  # A block without a command: the later output of a running terminal
  defp command({nil, printed}, line, state), do: state.terminals |> hd() |> follow(printed, {"", line, state})
  defp command({"sudo " <> _, _}, _, state), do: state
  defp command({"make test" <> _, _}, _, state), do: state

  defp command({"make run ARGS=" <> arguments, printed}, line, state),
    do: command({"hermod start " <> String.trim(arguments, "'"), printed}, line, state)

  defp command({"make run" <> _, printed}, line, state), do: command({"hermod start", printed}, line, state)

  defp command({typed, printed}, line, state) do
    step = {typed, line, state}

    if typed =~ @goes_on do
      state = again(typed, step, state)
      terminal = Terminal.open("exec " <> typed, folder(state))

      state = %{
        state
        | terminals: [terminal | state.terminals],
          running: Map.put(state.running, place(typed), terminal)
      }

      cond do
        String.starts_with?(typed, "iex") -> shell(terminal, step, state)
        typed =~ @node and printed == "" -> follow(terminal, "is ready", {typed, line, state})
        true -> follow(terminal, printed, {typed, line, state})
      end
    else
      terminal = Terminal.open(typed, folder(state))

      wait(terminal, step, printed, fn {text, status} ->
        status == state.status and Printed.all?(printed, text)
      end)

      counted(state)
    end
  end

  defp shell(terminal, step, state) do
    wait(terminal, step, "", fn {text, _} -> text =~ ~r/^iex.*> $/m end)
    Terminal.seen(terminal)
    %{counted(state) | shell: terminal}
  end

  # Stops the running program that this command replaces: the same command, or any node without a name
  defp again(typed, step, state) do
    case Map.pop(state.running, place(typed)) do
      {nil, _} ->
        state

      {terminal, running} ->
        Terminal.signal(terminal, "TERM")
        wait(terminal, step, "", fn {_, status} -> status != nil end)
        %{state | running: running, terminals: List.delete(state.terminals, terminal)}
    end
  end

  defp place(typed), do: if(typed =~ ~r/^hermod start\b(?!.*name )/, do: "hermod start", else: typed)

  # Waits for a running command's output, and stops the command if the page shows Ctrl-C
  defp follow(terminal, printed, {_, _, state} = step) do
    lines = String.replace_suffix(printed, "^C", "")
    wait(terminal, step, lines, fn {text, _} -> Printed.among?(lines, text) end)
    Terminal.seen(terminal)

    if lines == printed do
      counted(state)
    else
      Terminal.signal(terminal, "INT")
      wait(terminal, step, "", fn {_, status} -> status != nil end)
      %{counted(state) | terminals: List.delete(state.terminals, terminal)}
    end
  end

  defp expression({nil, _}, _, state), do: state

  defp expression(step, line, %{shell: nil} = state),
    do: expression(step, line, command({"iex -S mix", ""}, line, state))

  defp expression({typed, printed}, line, state) do
    # A join reaches the other node in the background, while a reader is still typing.
    if typed =~ "get_members",
      do: evaluate("Enum.find(Stream.repeatedly(fn -> #{typed} end), &(&1 != []))", "", line, state)

    evaluate(typed, printed, line, state)
    counted(state)
  end

  defp evaluate(typed, printed, line, state) do
    Terminal.seen(state.shell)
    Terminal.type(state.shell, typed <> "\n")

    wait(state.shell, {typed, line, state}, printed, fn {text, _} ->
      Printed.answered?(text) and
        if(printed == "", do: not (text =~ "** ("), else: result?(typed, printed, text))
    end)
  end

  # A spawned process may print before or after iex has shown its pid.
  defp result?("Node.spawn(" <> _, printed, text) do
    reversed = printed |> String.split("\n") |> Enum.reverse() |> Enum.join("\n")
    Printed.all?(printed, text) or Printed.all?(reversed, text)
  end

  defp result?(_, printed, text), do: Printed.all?(printed, text)

  defp counted(state), do: %{state | steps: state.steps + 1}

  defp wait(terminal, {typed, _, _} = step, expected, good?) do
    patience = if typed =~ ~r/\bmix( |$)/, do: @patience_with_mix, else: @patience
    wait(terminal, step, expected, good?, System.monotonic_time(:millisecond) + patience)
  end

  # Fails at once if the program has exited, since it prints nothing more
  defp wait(terminal, step, expected, good?, until) do
    {text, status} = printed = Terminal.printed(terminal)

    cond do
      good?.(printed) -> :ok
      status != nil or System.monotonic_time(:millisecond) > until -> fail(step, expected, text, status)
      true -> Process.sleep(10) && wait(terminal, step, expected, good?, until)
    end
  end

  defp fail({typed, line, state}, expected, text, status) do
    IO.puts(
      "manual: #{state.page}, the block of line #{line}: #{typed}\n---- the page prints\n#{expected}\n---- here it was\n#{text}"
    )

    if status, do: IO.puts("---- and the exit status #{status}")
    Enum.each(state.terminals, &close/1)
    System.halt(1)
  end

  defp close(terminal) do
    Terminal.signal(terminal, "KILL")
  end

  defp folder(state), do: if(state.native?, do: Project.folder(), else: File.cwd!())

  defp write(file, lines) do
    file |> Path.dirname() |> File.mkdir_p!()
    File.write!(file, Enum.map(lines, &[&1, "\n"]))
  end
end

steps = for pages <- System.argv(), do: Player.play(System.fetch_env!("HERMOD_GIT"), String.split(pages, ","))
IO.puts("manual: the pages print what is printed")
IO.puts("#{Enum.sum(steps)} tests, 0 failures")
