# Measures Ecto on SQLite, with exqlite in the VM and in a worker: elixir test/bench/ecto/run.exs [FOLDER]
#
# The packages come from Hex, or from FOLDER, which has them compiled as a project's _build/prod/lib does.
# That project must not list exqlite in `nifs:`.
# Two VMs take turns, so that other load affects both equally. Their databases are in /dev/shm.
# The exit status is 3 if a limit is broken.

defmodule EctoBench do
  @moduledoc false

  @top Path.expand("../../..", __DIR__)
  @turns 25

  @typep row ::
           {String.t(), work :: term(), per_turn :: pos_integer(), limit :: float(), target :: float() | nil}

  @all_cores [
    {"a bare select, without Ecto", :select, 200, 6.5, 4.0},
    {"Repo.get", :get, 200, 3.3, 2.2},
    {"Repo.insert", :insert, 100, 3.3, 2.6},
    {"ten processes, 50 gets each", {:ten, :get}, 1, 4.5, nil}
  ]
  @one_core [{"Repo.get on one core", :get, 100, 3.0, 2.5}]

  @compile {:no_warn_undefined, :bench_goals}

  @spec main([String.t()]) :: no_return()
  def main(arguments) do
    install(arguments)
    {:ok, module, code} = :compile.file(~c"#{__DIR__}/../bench_goals.erl", [:binary, :report])
    {:module, _} = :code.load_binary(module, ~c"bench_goals.erl", code)
    IO.puts("Ecto on OTP #{System.otp_release()}, us p50")
    System.halt(:bench_goals.summary(measure(@all_cores, %{}) ++ measure(@one_core, one_core())))
  end

  @spec install([String.t()]) :: :ok
  defp install([]), do: Mix.install([{:hermod, path: @top}, {:ecto_sqlite3, "~> 0.24"}])

  # Mix.install/1 would download Hex even for a path.
  defp install([folder | rest]) do
    if rest != [] or not File.dir?("#{folder}/ecto_sqlite3/ebin") do
      IO.puts(:stderr, "usage: elixir run.exs [FOLDER], where FOLDER has ecto_sqlite3/ebin")
      System.halt(2)
    end

    build = "#{@top}/build/bench-otp#{System.otp_release()}"
    env = [{"MIX_ENV", "prod"}, {"MIX_BUILD_PATH", build}]
    {_, 0} = System.cmd("mix", ["compile"], cd: @top, env: env, into: IO.stream())
    Enum.each(["#{build}/lib/hermod/ebin" | Path.wildcard("#{folder}/*/ebin")], &Code.append_path/1)
  end

  @spec one_core() :: :peer.start_options()
  defp one_core do
    [_, core] = Regex.run(~r/Cpus_allowed_list:\s*(\d+)/, File.read!("/proc/self/status"))
    %{exec: {:os.find_executable(~c"taskset"), [~c"-c", ~c"#{core}", :os.find_executable(~c"erl")]}}
  end

  @spec measure([row()], :peer.start_options()) :: [:bench_goals.miss()]
  defp measure(rows, options) do
    folder = "/dev/shm/bench-ecto-#{System.pid()}"
    File.mkdir!(folder)

    try do
      peers = for place <- [:vm, :worker], do: start(place, "#{folder}/#{place}.db", options)
      misses = Enum.flat_map(rows, &row(&1, peers))
      Enum.each(peers, &:peer.stop/1)
      misses
    after
      File.rm_rf!(folder)
    end
  end

  @spec start(:vm | :worker, Path.t(), :peer.start_options()) :: pid()
  defp start(place, database, options) do
    {:ok, peer, _} = :peer.start_link(Map.merge(options, %{connection: :standard_io, wait_boot: 60_000}))
    # Leave out consolidated protocols, since each VM consolidates its own.
    paths = Enum.filter(:code.get_path(), &(Path.basename(&1) == "ebin"))
    :ok = :peer.call(peer, :code, :add_paths, [paths], :infinity)
    {:ok, _} = :peer.call(peer, :application, :ensure_all_started, [:elixir], :infinity)
    :peer.call(peer, Code, :require_file, ["work.exs", __DIR__], :infinity)
    :ok = :peer.call(peer, EctoBench.Work, :prepare, [place, database], :infinity)
    peer
  end

  @spec row(row(), [pid()]) :: [:bench_goals.miss()]
  defp row({name, work, count, limit, target}, peers) do
    [_warm_up | turns] =
      for _ <- 0..@turns do
        Enum.map(peers, &:peer.call(&1, EctoBench.Work, :times, [work, count], :infinity))
      end

    [vm, worker] = Enum.zip_with(turns, &median(Enum.concat(&1)))
    IO.puts("  #{name}: #{vm} in the VM, #{worker} in a worker")
    goals = for {kind, bound} <- [limit: limit, target: target], bound, do: {kind, :at_most, bound}
    :bench_goals.row("#{name}: worker to VM", worker / vm, goals)
  end

  @spec median([integer()]) :: integer()
  defp median(times), do: times |> Enum.sort() |> Enum.at(div(length(times), 2))
end

EctoBench.main(System.argv())
