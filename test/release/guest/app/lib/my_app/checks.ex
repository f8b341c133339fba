defmodule MyApp.Checks do
  @moduledoc "The assertions inside the release. Most run with typed functions and with a NIF library."
  import ExUnit.Assertions
  alias MyApp.{Nif, Typed}

  @libraries [Typed, Nif]
  @read 0
  @write 1
  @mib 1024 * 1024

  def sandbox(mechanism) do
    cookie = Path.join(System.fetch_env!("RELEASE_ROOT"), "releases/COOKIE")

    for library <- @libraries do
      assert [%{sandbox: ^mechanism}] = Hermod.info(library).programs

      shared_and_isolated(library, fn ->
        refute library.can_open(cookie, @read)
        refute library.can_open(cookie, @write)
        refute library.can_open("/proc/#{System.pid()}/environ", @read)
        refute library.has_sockets()
      end)

      assert Hermod.isolate(library, [read: [cookie]], fn -> library.can_open(cookie, @read) end)
      assert File.read!("/proc/#{library.os_pid()}/oom_score_adj") == "1000\n"
    end
  end

  def temporary_files do
    for library <- @libraries,
        do: shared_and_isolated(library, fn -> assert library.has_temporary_files() end)
  end

  # A fork has the command line of its template. A new process has an address of its own there.
  def forks do
    for library <- @libraries do
      command = fn -> File.read!("/proc/#{library.os_pid()}/cmdline") end
      assert Hermod.isolate(library, command) == Hermod.isolate(library, command)
    end
  end

  def crashes do
    for library <- @libraries do
      shared_and_isolated(library, fn -> assert attempt(&library.crash/0) == {:signal, :sigsegv} end)
      shared_and_isolated(library, fn -> assert library.leak(1) == 1 end)
    end
  end

  # The VM is pid 1, and reaps no orphans. The start of epmd leaves some, also without Hermod.
  def no_zombies(seconds \\ 20) do
    states = for file <- Path.wildcard("/proc/*/stat"), {:ok, text} <- [File.read(file)], do: text
    zombies = Enum.filter(states, &(&1 =~ ") Z " and not (&1 =~ "(epmd)")))

    if zombies != [] and seconds > 0 do
      Process.sleep(1000)
      no_zombies(seconds - 1)
    else
      assert zombies == []
    end
  end

  # Frees one pid at a time, so that each process and thread of a starting worker is refused once.
  def few_pids do
    for library <- @libraries do
      block = fn timeout ->
        attempt(fn -> Hermod.isolate(library, [timeout: timeout], fn -> library.leak(1) end) end)
      end

      assert block.(120_000) == 1
      ports = take_all_pids()

      left =
        Enum.drop_while(ports, fn port ->
          result = block.(10_000)
          assert result in [1, :busy, :timeout]
          result != 1 and free_pid(port)
        end)

      assert left != ports
      Enum.each(left, &free_pid/1)
      assert block.(120_000) == 1
    end
  end

  def endless_leak do
    for library <- @libraries do
      assert attempt(fn -> library.leak(600) end) == :out_of_memory
      assert library.leak(1) == 1
    end
  end

  def old_leak do
    leaky = Nif.os_pid()
    assert Nif.leak(125) == 125
    for _ <- 1..3, do: large_job(60)
    assert Nif.os_pid() != leaky
  end

  def large_job(mib), do: assert(Hermod.isolate(Nif, fn -> Nif.leak(mib) end) == mib)

  # Leaves 24 of 256 MiB. The sleep shows that nothing is killed.
  def fill_container do
    leaky = Nif.os_pid()
    [_, used] = Regex.run(~r/^anon (\d+)/, File.read!("/sys/fs/cgroup/memory.stat"))
    Nif.leak(232 - div(String.to_integer(used), @mib))
    Process.sleep(10_000)
    assert Nif.os_pid() == leaky
    IO.puts("filled by #{leaky}")
  end

  defp shared_and_isolated(library, fun) do
    fun.()
    Hermod.isolate(library, fun)
  end

  defp attempt(fun) do
    fun.()
  rescue
    error in Hermod.Error -> error.reason
  end

  defp free_pid(port) do
    Port.command(port, "\n")
    assert_receive {^port, {:exit_status, 0}}, 60_000
  end

  defp take_all_pids do
    port = Port.open({:spawn_executable, "/bin/sh"}, [:exit_status, args: ["-c", "read line"]])
    [port | take_all_pids()]
  catch
    :error, :eagain -> []
  end
end
