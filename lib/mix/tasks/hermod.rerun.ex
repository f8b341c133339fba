defmodule Mix.Tasks.Hermod.Rerun do
  @shortdoc "Repeats a saved call that has crashed its worker"

  @moduledoc """
  Repeats a call that the option `save_crashes` has saved, in a fresh worker with this project's code.

      $ mix hermod.rerun FILE
      $ mix hermod.rerun FILE --gdb
      $ HERMOD_SANITIZE=address mix hermod.rerun FILE

  The task starts your application, as `mix run` does. It exits with 0 if the worker survives, with 2 if it
  ends again, and with 1 if the call can't be made. [Crashes](debug.md) is the guide.

  ## Options

    * `--gdb` - stops in gdb at the crash
    * `--wait` - prints the worker's OS process id, and waits for Enter before the call
    * `--own-setup` - uses the project's `setup`, and skips the saved `setup` and `replay`
    * `--read PATH`, `--write PATH` - adds a path to the sandbox
    * `--no-sandbox` - runs without a sandbox
    * `--timeout MS`, `--memory-limit BYTES` - limits the worker
    * `--child NAME` - uses another child, such as `MyApp.Pdf` or `:pdf`
    * `--no-start` - starts only the call's module, and not the application
  """
  use Mix.Task

  @switches [
    gdb: :boolean,
    wait: :boolean,
    own_setup: :boolean,
    read: :keep,
    write: :keep,
    sandbox: :boolean,
    timeout: :integer,
    memory_limit: :integer,
    child: :string,
    start: :boolean
  ]

  @impl true
  def run(arguments) do
    case OptionParser.parse!(arguments, strict: @switches) do
      {options, [file]} -> rerun(file, Enum.map(options, &option/1))
      _ -> Mix.raise("usage: mix hermod.rerun FILE [OPTION]...; see mix help hermod.rerun")
    end
  end

  defp option({:child, ":" <> name}), do: {:child, String.to_atom(name)}
  defp option({:child, name}), do: {:child, Module.concat([name])}
  defp option({key, path}) when key in [:read, :write], do: {key, [path]}
  defp option(other), do: other

  defp rerun(file, options) do
    {:ok, saved} = checked(:hermod_rerun.read(file), file)
    {start?, options} = Keyword.pop(options, :start, true)
    Hermod.Compiler.Sanitizer.preload()
    Mix.Task.run(if start?, do: "app.start", else: "app.config")
    {:ok, _} = Application.ensure_all_started(:hermod)
    ensure_started(options[:child] || saved.module)

    call = Exception.format_mfa(saved.module, saved.function, length(saved.arguments))
    text = "Repeating #{call}, which had failed with #{inspect(saved.reason, structs: false)}"
    outcome = :hermod_rerun.run(file, [before_call: fn -> print(text) end] ++ options)
    Logger.flush()
    outcome |> checked(file) |> report()
  end

  defp checked({:error, message}, file), do: Mix.raise("hermod: #{file}: #{message}")
  defp checked(result, _), do: result

  defp ensure_started(module) do
    running = for {pool, _} <- :hermod_children.running(), do: :hermod_children.find(pool)[:module]

    if module not in running and uses_hermod?(module) do
      with {:error, reason} <- Supervisor.start_link([module], strategy: :one_for_one),
           do: Mix.raise("hermod: #{inspect(module)} does not start: #{inspect(reason)}")
    end
  end

  # The name comes from the file, so the module is not loaded to find out.
  defp uses_hermod?(module) do
    with {:ok, _} <- :application.get_application(module),
         {_, beam, _} <- :code.get_object_code(module),
         {:ok, {_, imports: imports}} <- :beam_lib.chunks(beam, [:imports]) do
      Enum.any?(imports, &match?({Hermod.Call, :options, _}, &1))
    else
      _ -> false
    end
  end

  # A result may echo the file's data, and printing a struct would run its module's code.
  defp report({:returned, value}), do: print("The call returned #{inspect(value, structs: false)}")
  defp report({:yielded, count}), do: print("The stream ended after #{count} items")

  defp report({:raised, kind, reason, stack}) do
    print("The worker survived, and the call raised:")

    if is_atom(reason),
      do: kind |> Exception.format_banner(reason, stack) |> String.split("\n") |> Enum.each(&print/1),
      else: print(inspect(reason, structs: false))
  end

  defp report({:ended, reason}) do
    print("The call failed with #{inspect(reason)}")
    exit({:shutdown, 2})
  end

  defp print(text), do: Mix.shell().info(:hermod_text.printable(text))
end
