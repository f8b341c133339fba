defmodule Hermod.Nifs do
  @moduledoc """
  Runs NIF packages in workers from a script or a Livebook, which has no `mix.exs`.

      Mix.install([{:hermod, path: "../hermod"}, :vix])
      Hermod.Nifs.move([{:vix, timeout: 5_000}])

  A Mix project lists its packages in `mix.exs` instead. [NIF packages](nifs.md) is the guide.
  """

  @doc """
  Moves the libraries of these modules or applications into workers. The list is that of `nifs:` in `mix.exs`.

  Call it before you use the packages. It changes only this VM, and no file. If a package is running, it is
  restarted together with the applications that depend on it. A second call with the same list does nothing.

  Raises `ArgumentError` if an entry is wrong, and `RuntimeError` if a package does not load or start.
  """
  @spec move([atom() | {atom(), keyword()}]) :: :ok
  def move(list) when is_list(list) do
    entries = read(list)
    if :hermod_system.supports_nifs(), do: move_entries(entries), else: fall_back(entries)
  end

  defp read(list) do
    case :hermod_nif_build.read(list) do
      {:ok, entries} -> entries
      {:bad_entry, item} -> refuse(item, "is not a module, an application, or one of them with options")
      {:bad_options, name, problem} -> refuse(name, "has a wrong option: #{problem}")
    end
  end

  defp fall_back(entries) do
    case :hermod_nif_fallback.judge(entries, []) do
      :ok -> :ok
      {:warning, text} -> IO.warn("hermod: #{text}", [])
      {:error, text} -> raise "hermod: #{text}"
    end
  end

  defp move_entries(entries) do
    project = project()
    {listed, problems} = :hermod_nif_build.resolve(entries, project)
    with [{name, problem} | _] <- problems, do: refuse(name, problem)
    for text <- :hermod_nif_build.warnings(listed, project), do: IO.warn("hermod: #{text}", [])

    changes = listed |> Enum.map(&patch/1) |> Enum.reject(&loaded?/1)
    start(:hermod)
    # A package's name stands for its modules only if its application is loaded.
    Enum.each(changes, &Application.load(&1.app))
    running = running_users(Enum.map(changes, & &1.app))
    Enum.each(running, &Application.stop/1)
    Enum.each(changes, &load/1)
    :hermod_nif_reloads.add(for {module, _, options} <- listed, do: {module, :hermod, options})
    Enum.each(running, &start/1)
  end

  # Describes the applications in the code path, without those of OTP.
  defp project do
    apps =
      for ebin <- :code.get_path(),
          Path.basename(ebin) == "ebin" and not List.starts_with?(ebin, :code.lib_dir()),
          folder = Path.dirname(Path.expand(ebin)),
          do: {app(folder), folder}

    %{app: :hermod, rank: 0, build: "/", apps: apps}
  end

  defp app(folder), do: String.to_atom(Path.basename(folder))

  defp patch({module, folder, options}) do
    file = Path.join(folder, "ebin/#{module}.beam")

    case :hermod_nif_patch.patch(File.read!(file), :hermod, options) do
      {:ok, beam} -> %{module: module, app: app(folder), file: file, beam: beam}
      {:error, text} -> refuse(module, "cannot be patched: #{text}")
    end
  end

  defp loaded?(%{module: module, beam: beam}),
    do: :erlang.module_loaded(module) and :beam_lib.md5(beam) == {:ok, {module, module.module_info(:md5)}}

  # Returns the running applications that are or depend on one of the packages, the last started first.
  defp running_users(packages) do
    List.foldr(Application.started_applications(), [], fn {app, _, _}, users ->
      uses? = app in packages or Enum.any?(Application.spec(app, :applications), &(&1 in users))
      if uses?, do: [app | users], else: users
    end)
  end

  # Purging the original module unloads its library from the VM.
  defp load(%{module: module, file: file, beam: beam}) do
    :code.purge(module)

    case :code.load_binary(module, to_charlist(file), beam) do
      {:module, _} -> :code.purge(module)
      {:error, reason} -> raise "hermod: #{inspect(module)} does not load in a worker: #{inspect(reason)}"
    end
  end

  defp start(app) do
    with {:error, {failed, reason}} <- Application.ensure_all_started(app) do
      raise "hermod: #{inspect(failed)} does not start: #{Application.format_error(reason)}"
    end
  end

  @spec refuse(term(), IO.chardata()) :: no_return()
  defp refuse(name, problem), do: raise(ArgumentError, "hermod: #{inspect(name)} #{problem}")
end
