# Reports listed NIF modules that `mix deps.compile` has replaced, if Hermod's compiler does not run afterwards.
# mix.exs evaluates this file whenever Mix loads Hermod as a dependency. It writes no file.
#
# It loads no module of Hermod before a check, because Mix may be about to compile them.
{build, ebin} = {Mix.Project.build_path(), Mix.Project.compile_path()}
command = List.first(System.argv())

check = fn action ->
  try do
    if File.exists?(Path.join(build, ".hermod-nifs")) and Code.append_path(ebin) == true,
      do: Hermod.Compiler.Unpatched.check(build, action)
  rescue
    # Hermod's build is missing, or is from another version of Hermod or OTP.
    UndefinedFunctionError -> :ok
  end
end

# A project that is not compiled has no record of its modules yet.
check_compiled = fn ->
  project = Mix.Project.config()

  if project[:app] && project[:hermod][:nifs] not in [nil, []] &&
       not File.exists?(Path.join(Mix.Project.compile_path(project), "#{project[:app]}.app")),
     do: IO.puts(:stderr, "warning: hermod: the packages in nifs: run in the VM until you run mix compile")
end

# ---- at the start of the command

# An alias named release may compile first. Mix does not show the top project's aliases to a dependency.
top = Path.join(Path.dirname(Mix.Project.deps_path()), "mix.exs")
aliased? = fn -> with {:ok, text} <- File.read(top), do: text =~ ~r/\brelease"?:/ end

if command == "release" and ~c"--no-compile" in :init.get_plain_arguments() and aliased?.() == false,
  do: check.(:refuse)

# ---- before a task runs the project's code

# Mix has no hook between tasks. A meta trace shows when it skips the compilers, and when it has configured the
# application. Mix waits for the check, because the library may crash the VM as soon as it runs.
# The wait is limited, because Mix may be in the middle of loading a module that the check needs.
warn_before = fn mix, checks ->
  {_, monitor} = spawn_monitor(fn -> Enum.each(checks, & &1.()) end)

  try do
    :erlang.suspend_process(mix)

    receive do
      {:DOWN, ^monitor, _, _, _} -> :ok
    after
      1_000 -> :erlang.demonitor(monitor, [:flush])
    end

    :erlang.resume_process(mix)
  catch
    :error, _has_exited -> :erlang.demonitor(monitor, [:flush])
  end
end

warn = fn -> check.(:warn) end

watch = fn watch ->
  receive do
    {:trace_ts, mix, :call, {_, :run, [args]}, _} ->
      if "--no-compile" in args, do: warn_before.(mix, [warn, check_compiled])

    {:trace_ts, mix, :return_from, _, _, _} ->
      warn_before.(mix, [warn])
  end

  watch.(watch)
end

watcher = :erlang.spawn_opt(fn -> watch.(watch) end, priority: :high)
on_return = [{:_, [], [{:message, false}, {:return_trace}]}]

for {task, match} <- [{Mix.Tasks.Compile.All, true}, {Mix.Tasks.App.Config, on_return}],
    Code.ensure_loaded?(task),
    do: :erlang.trace_pattern({task, :run, 1}, match, meta: watcher)

# ---- at the end of the command

# The loaded modules show which tasks have run. Mix.Release alone is loaded by any code that names its struct.
# Mix starts deps.partition to compile dependencies in parallel, and compiles the project afterwards.
System.at_exit(fn status ->
  cond do
    status != 0 or command == "deps.partition" -> :ok
    Enum.all?([Mix.Release, :systools_make], &:erlang.module_loaded/1) -> check.(:fail_at_exit)
    :erlang.module_loaded(Mix.Tasks.Deps.Compile) -> warn.()
    true -> :ok
  end
end)
