# Runs the commands on pages of the manual, and compares their output: elixir pages.exs PAGE...
#
# A page's blocks show what a reader sees who follows it from top to bottom, in terminals that stay open:
#
#   ```console   Lines with `$ ` are commands, and the others are their output. A command may run until Ctrl-C (`^C` on its own line) or the end of
#                the page. The next block begins once it has printed its lines. A block without a command shows that terminal's later output.
#   ```elixir    Lines with `iex> ` go to the most recently started iex. If the page shows no result for a line, any value is accepted.
#   a file       Its first line is a comment with its path, such as dice.c. `iex -S mix` runs in a project with the page's files and the additions
#                from its table "file | add". Any other block is skipped.
#
# The node of `make run` runs from the beginning. If a page starts no iex, it gets one that is connected to that node, with the node's name in `node`. `hermod
# start` without a name replaces that node. A command that is still running is stopped when it is typed again.
#
# `...` matches anything. Pids, references, times, ports and amounts may differ from the page, and `vm` stands for this machine. `make run` only starts the
# node, since the build is already done. Lines with sudo are skipped.

defmodule Terminal do
  @moduledoc false
  # A running program, its output so far, and how much of that was already checked.
  use GenServer

  @spec open(String.t(), Path.t()) :: pid()
  def open(command, folder) do
    {:ok, terminal} = GenServer.start_link(__MODULE__, {command, folder})
    terminal
  end

  @spec type(pid(), String.t()) :: :ok
  def type(terminal, text), do: GenServer.call(terminal, {:type, text})

  @doc "What was printed since `seen/1`, and the exit status of a program that has ended"
  @spec printed(pid()) :: {String.t(), nil | non_neg_integer()}
  def printed(terminal), do: GenServer.call(terminal, :printed)

  @spec seen(pid()) :: :ok
  def seen(terminal), do: GenServer.call(terminal, :seen)

  @spec signal(pid(), String.t()) :: :ok
  def signal(terminal, name), do: GenServer.call(terminal, {:signal, name})

  @impl true
  def init({command, folder}) do
    arguments = [args: ["-c", command], cd: folder]
    port = Port.open({:spawn_executable, "/bin/sh"}, [:binary, :stderr_to_stdout, :exit_status | arguments])
    {:os_pid, os_pid} = Port.info(port, :os_pid)
    {:ok, %{port: port, os_pid: os_pid, text: "", status: nil}}
  end

  @impl true
  def handle_call({:type, text}, _from, state) do
    Port.command(state.port, text)
    {:reply, :ok, state}
  end

  def handle_call(:printed, _from, state), do: {:reply, {state.text, state.status}, state}
  def handle_call(:seen, _from, state), do: {:reply, :ok, %{state | text: ""}}

  def handle_call({:signal, name}, _from, state) do
    if state.status == nil, do: System.cmd("kill", ["-#{name}", "#{state.os_pid}"], stderr_to_stdout: true)
    {:reply, :ok, state}
  end

  @impl true
  def handle_info({port, {:data, text}}, %{port: port} = state),
    do: {:noreply, %{state | text: state.text <> text}}

  def handle_info({port, {:exit_status, status}}, %{port: port} = state),
    do: {:noreply, %{state | status: status}}
end

defmodule Page do
  @moduledoc false
  # Splits a page into blocks, and a block into steps.

  @type block :: {language :: String.t(), line :: pos_integer(), text :: [String.t()]}

  @spec blocks(String.t()) :: [block()]
  def blocks(text) do
    text
    |> String.split("\n")
    |> Enum.with_index(1)
    |> Enum.reduce({[], nil}, &block/2)
    |> elem(0)
    |> Enum.reverse()
  end

  defp block({"```" <> language, number}, {blocks, nil}), do: {blocks, {language, number + 1, []}}

  defp block({"```", _}, {blocks, {language, number, lines}}),
    do: {[{language, number, Enum.reverse(lines)} | blocks], nil}

  defp block({line, _}, {blocks, {language, number, lines}}), do: {blocks, {language, number, [line | lines]}}
  defp block(_, {blocks, nil}), do: {blocks, nil}

  @doc "What is typed behind a prompt, and what is printed then; the first is `nil` for what comes before any prompt"
  @spec steps([String.t()], String.t(), String.t()) :: [{nil | String.t(), String.t()}]
  def steps(lines, prompt, more) do
    lines
    |> Enum.reduce([{nil, []}], fn line, [{typed, printed} | rest] = steps ->
      cond do
        String.starts_with?(line, prompt) ->
          [{String.replace_prefix(line, prompt, ""), []} | steps]

        String.starts_with?(line, more) ->
          [{typed <> "\n" <> String.replace_prefix(line, more, ""), printed} | rest]

        true ->
          [{typed, [line | printed]} | rest]
      end
    end)
    |> Enum.reverse()
    |> Enum.map(fn {typed, printed} -> {typed, printed |> Enum.reverse() |> Enum.join("\n")} end)
    |> Enum.reject(&(&1 == {nil, ""}))
  end

  @doc "The path that a file's first line names"
  @spec file([String.t()]) :: nil | String.t()
  def file([first | _]) do
    case Regex.run(~r{^(?:/\*|#|//) ([\w./]+\.\w+)(?: \*/)?$}, first) do
      [_, path] -> path
      nil -> nil
    end
  end

  def file([]), do: nil
end

defmodule Printed do
  @moduledoc false
  # Compares the output that a page shows with the real output.

  @log ~r/^\d\d:\d\d:\d\d\.\d{3} \[.*$/m
  @prompt ~r/^(?:(?:iex|\.\.\.)(?:\(\S+\))?\d*> ?)+/m

  @varying [
    {~r/#PID<[^>]*>/, "#PID<>"},
    {~r/"[\w-]{16}"/, "REF"},
    {~r/#Reference<[^>]*>/, "#Reference<>"},
    {~r/<(\S+@\S+?)\.\d+\.\d+>/, "<\\1>"},
    {~r/\d\d:\d\d:\d\d\.\d{3}/, "TIME"},
    {~r/\b(port|pid) \d+/, "\\1 N"},
    {~r/cookie from \S+/, "cookie from FILE"},
    {~r/\d+(\.\d+)? (us|ms|s|min|h)( \d+ (min|s))?\b/, "A WHILE"}
  ]

  @doc "Is it all that was printed? Lines of the log come when they like, and others may be among them."
  @spec all?(String.t(), String.t()) :: boolean()
  def all?(expected, text) do
    [expected_log, log] = Enum.map([expected, text], &Regex.scan(@log, &1))
    plain = fn text -> text |> String.replace(@log, "") |> String.replace(@prompt, "") end

    like?(plain.(expected), plain.(text), "^", "$") and
      Enum.all?(expected_log, fn [line] -> Enum.any?(log, &like?(line, hd(&1), "^", "$")) end)
  end

  @doc "Is it somewhere in what was printed?"
  @spec among?(String.t(), String.t()) :: boolean()
  def among?(expected, text), do: like?(expected, text, "", "")

  defp like?(expected, text, from, to) do
    pattern = expected |> settle() |> Regex.escape() |> String.replace("\\.\\.\\.", ".*")
    Regex.match?(Regex.compile!(from <> pattern <> to, "s"), settle(text))
  end

  defp settle(text) do
    @varying
    |> Enum.reduce(text, fn {pattern, name}, text -> String.replace(text, pattern, name) end)
    |> String.split()
    |> Enum.join(" ")
  end
end

defmodule Player do
  @moduledoc false

  @patience 60_000
  @goes_on ~r/^(iex|\.\/\w+|hermod (start|chat|watch|trace|top|sub))\b/

  @node ~r/^(\.\/\w+|hermod start)\b/

  @doc "Plays a page and returns how many steps it had"
  @spec play(Path.t(), Path.t()) :: non_neg_integer()
  def play(tree, page) do
    text = File.read!(Path.join(tree, page))
    text = text |> String.replace("@vm", "@" <> host()) |> String.replace("4711", "#{free_port()}")
    blocks = Page.blocks(text)

    state = %{
      page: page,
      tree: tree,
      text: text,
      blocks: blocks,
      terminals: [],
      running: %{},
      shell: nil,
      steps: 0
    }

    state = command({"hermod start", ""}, 1, state)
    state = if text =~ "\n$ iex", do: state, else: connect(state)
    state = Enum.reduce(blocks, state, &block/2)
    Enum.each(state.terminals, &close/1)
    state.steps
  end

  defp connect(state) do
    state = command({"iex --sname me", ""}, 1, state)
    expression({"node = :\"hermod@#{host()}\"; true = Node.connect(node)", ""}, 1, state)
  end

  # Replaces a port on the page, which may be in use on this machine
  defp free_port do
    {:ok, socket} = :gen_tcp.listen(0, [])
    {:ok, port} = :inet.port(socket)
    :gen_tcp.close(socket)
    port
  end

  defp host do
    {:ok, name} = :inet.gethostname()
    name |> to_string() |> String.split(".") |> hd()
  end

  defp block({"console", line, lines}, state),
    do: lines |> Page.steps("$ ", "> ") |> Enum.reduce(state, &command(&1, line, &2))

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
  defp command({"make run", printed}, line, state), do: command({"hermod start", printed}, line, state)

  defp command({typed, printed}, line, state) do
    step = {typed, line, state}

    if typed =~ @goes_on do
      state = again(typed, step, state)
      terminal = Terminal.open("exec " <> typed, folder(typed, state))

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
      terminal = Terminal.open(typed, File.cwd!())
      wait(terminal, step, printed, fn {text, status} -> status == 0 and Printed.all?(printed, text) end)
      counted(state)
    end
  end

  defp shell(terminal, step, state) do
    wait(terminal, step, "", fn {text, _} -> text =~ ~r/iex.*> $/ end)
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

  defp expression({typed, printed}, line, state) do
    Terminal.seen(state.shell)
    Terminal.type(state.shell, typed <> "\n")

    wait(state.shell, {typed, line, state}, printed, fn {text, _} ->
      text =~ ~r/^iex.*> /m and if(printed == "", do: not (text =~ "** ("), else: Printed.all?(printed, text))
    end)

    counted(state)
  end

  defp counted(state), do: %{state | steps: state.steps + 1}

  # Fails at once if the program has exited, since it prints nothing more
  defp wait(terminal, step, expected, good?, until \\ System.monotonic_time(:millisecond) + @patience) do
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

  # ---- the project of a page

  defp folder("iex -S mix", state), do: project(state)
  defp folder(_, _), do: File.cwd!()

  defp project(state) do
    folder = Path.expand("my_app")
    Enum.each([folder, "hermod"], &File.rm_rf!/1)
    {_, 0} = System.cmd("mix", ["new", "my_app", "--sup"])
    File.ln_s!(state.tree, "hermod")

    for {_, _, lines} <- state.blocks, path = Page.file(lines), do: folder |> Path.join(path) |> write(lines)

    for [_, file, place, code] <- Regex.scan(~r/^\| `(\S+\.exs?)`, `(\w+)` \| `([^`]+)`/m, state.text),
        do: add(Path.join(folder, file), place, code)

    folder
  end

  defp write(file, lines) do
    file |> Path.dirname() |> File.mkdir_p!()
    File.write!(file, Enum.map(lines, &[&1, "\n"]))
  end

  defp add(file, place, code) do
    text = File.read!(file)

    place =
      %{"project" => "[\n      app:", "deps" => "defp deps do\n    [", "children" => "children = ["}[place]

    true = text =~ place

    added =
      if String.ends_with?(place, "["),
        do: String.replace(text, place, place <> "\n" <> code),
        else: String.replace(text, place, "[\n      #{code},\n      app:")

    File.write!(file, added)
  end
end

steps = for page <- System.argv(), do: Player.play(System.fetch_env!("HERMOD_GIT"), page)
IO.puts("manual: the pages print what is printed")
IO.puts("#{Enum.sum(steps)} tests, 0 failures")
