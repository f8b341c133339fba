# Runs the commands on pages of the manual, and compares their output: elixir pages.exs PAGE[,PAGE]... ...
#
# A page's blocks show what a reader sees who follows it from top to bottom, in terminals that stay open.
#
#   ```console   Lines with `$ ` are commands, and the others are their output. A command may run until Ctrl-C
#                (`^C` on its own line) or the end of the page. The next block begins once it has printed its
#                lines. A block without a command shows later lines of the newest program that is no iex.
#   ```elixir    Lines with `iex> ` go to the most recently started iex. If the page shows no result for a
#                line, any value is accepted.
#   a file       Its first line is a comment with its path, such as dice.c.
#
# Any other block is skipped, and so is a block below the line `<!-- not played: REASON -->`. Below
# `<!-- exits with 1 -->`, a block's commands have to exit with that status instead of 0.
#
# A page begins in the clone, with nothing running. Pages that are joined by commas are played in turn, and
# find each other's files. A marker in the first of them gives them more:
#
#   <!-- played beside a node -->      the node of `make run`, and an iex with that node's name in `node`
#   <!-- played in a Mix project -->   a project with all their files (project.exs), and one `iex -S mix`
#
# A node is stopped when another one of its name is started, and so is an iex.
#
# `...` matches anything. Pids, references, times, ports and amounts may differ from the page, and `vm` stands
# for this machine. `make run` only starts the node. Other lines with make or sudo are skipped.

for part <- ~w(terminal page printed project), do: Code.require_file("#{part}.exs", __DIR__)

defmodule Player do
  @moduledoc false

  @patience 60_000
  @patience_with_mix 600_000
  @goes_on ~r/^(\w+=\S+ )?(iex|\.\/\w+|hermod (start|chat|watch|trace|top|sub))\b/
  @node ~r/^(\w+=\S+ )?(\.\/\w+|hermod start)\b/

  # These answers depend on something that happens in the background while a reader is still typing.
  @settles ~r/get_members|get_state|:topics\)|Node\.list|Hermod\.info/

  @doc "Plays pages in turn, and returns how many steps they had"
  @spec play(Path.t(), [Path.t()]) :: non_neg_integer()
  def play(tree, pages) do
    texts = Enum.map(pages, &read(Path.join(tree, &1)))
    played = Enum.zip(pages, Enum.map(texts, &Page.blocks/1))

    cond do
      hd(texts) =~ "<!-- played in a Mix project -->" ->
        Project.create(tree, Enum.flat_map(played, &elem(&1, 1)))
        run(played, %{start() | folder: Project.folder(), has_files?: true})

      hd(texts) =~ "<!-- played beside a node -->" ->
        run(played, connect(command({"hermod start", ""}, 1, start())))

      true ->
        Enum.sum(for page <- played, do: run([page], start()))
    end
  end

  defp start do
    folder = Path.expand("hermod")

    %{
      page: nil,
      folder: folder,
      has_files?: false,
      terminals: [],
      running: %{},
      shell: nil,
      status: 0,
      steps: 0
    }
  end

  defp run(pages, state) do
    state = Enum.reduce(pages, state, &page/2)
    Enum.each(state.terminals, &close/1)
    # The next pages use the same node names.
    for terminal <- state.terminals, do: wait(terminal, {"kill", 0, state}, "", &(elem(&1, 1) != nil))
    state.steps
  end

  defp read(file) do
    text = File.read!(file)

    text =
      text
      |> String.replace(~r/\b(me|shop|shop_native)@vm/, "\\1@" <> Printed.beam_host())
      |> String.replace(~r/(?<=-L)build\/gcc|\$PWD\/build\/gcc/, System.fetch_env!("HERMOD_BUILD"))
      |> String.replace("@vm", "@" <> host())

    text = String.replace(text, ["4711", "4380"], "#{free_port()}")

    if System.get_env("NO_LANDLOCK"),
      do:
        text
        |> String.replace("sandbox: [", "sandbox: [optional: true, ")
        |> String.replace("sandbox: true", "sandbox: [optional: true]"),
      else: text
  end

  defp page({page, blocks}, state), do: Enum.reduce(blocks, %{state | page: page}, &block/2)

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

  defp block({_, line, lines}, state) do
    path = Page.file(lines)
    if path && not state.has_files?, do: write(Path.join(state.folder, path), lines)

    if Enum.any?(lines, &String.starts_with?(&1, "iex> ")),
      do: lines |> Page.steps("iex> ", "...> ") |> Enum.reduce(state, &expression(&1, line, &2)),
      else: state
  end

  # A block without a command: later lines of a running program, between which there may be others
  defp command({nil, printed}, line, state) do
    terminal = hd(state.terminals -- [state.shell])
    if String.starts_with?(printed, "^C"), do: Terminal.signal(terminal, "INT")
    lines = printed |> String.replace_prefix("^C\n", "") |> String.replace(~r/\n(?!\^C)/, "...")
    follow(terminal, lines, {"", line, state})
  end

  defp command({"cd " <> folder, _}, _, state), do: %{state | folder: Path.expand(folder, state.folder)}
  defp command({"sudo " <> _, _}, _, state), do: state

  defp command({"make run ARGS=" <> arguments, printed}, line, state),
    do: command({"hermod start " <> String.trim(arguments, "'"), printed}, line, state)

  defp command({"make run" <> _, printed}, line, state), do: command({"hermod start", printed}, line, state)
  defp command({"make" <> _, _}, _, state), do: state

  defp command({typed, printed}, line, state) do
    step = {typed, line, state}

    if typed =~ @goes_on do
      state = again(typed, step, state)
      if typed =~ "-S mix", do: Project.mark_log(state.folder)
      terminal = Terminal.open("exec env " <> typed, state.folder)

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
      terminal = Terminal.open(typed, state.folder)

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

  # Stops the running program that this command replaces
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

  defp place("iex" <> _), do: "iex"

  defp place(typed) do
    case Regex.run(~r/hermod start\b(?:.*name (\S+))?/, typed, capture: :all_but_first) do
      nil -> typed
      name -> {:node, name}
    end
  end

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
    if typed =~ @settles and printed != "", do: settle(typed, printed, {typed, line, state}, deadline(typed))
    evaluate(typed, printed, line, state)
    counted(state)
  end

  # Types a line again and again, until it gives the printed result
  defp settle(typed, printed, {_, _, state} = step, until) do
    Terminal.seen(state.shell)
    Terminal.type(state.shell, typed <> "\n")
    wait(state.shell, step, printed, &Printed.answered?(elem(&1, 0)))
    {text, _} = Terminal.printed(state.shell)

    if not Printed.all?(printed, text) and System.monotonic_time(:millisecond) < until,
      do: settle(typed, printed, step, until)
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

  defp deadline(typed),
    do:
      System.monotonic_time(:millisecond) +
        if(typed =~ ~r/\bmix( |$)/, do: @patience_with_mix, else: @patience)

  defp wait(terminal, {typed, _, _} = step, expected, good?),
    do: wait(terminal, step, expected, good?, deadline(typed))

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

  defp write(file, lines) do
    file |> Path.dirname() |> File.mkdir_p!()
    File.write!(file, Enum.map(lines, &[&1, "\n"]))
  end
end

steps = for pages <- System.argv(), do: Player.play(System.fetch_env!("HERMOD_GIT"), String.split(pages, ","))
IO.puts("manual: the pages print what is printed")
IO.puts("#{Enum.sum(steps)} tests, 0 failures")
