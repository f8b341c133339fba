# The application that run.exs measures. Each of its VMs loads this file.

defmodule EctoBench.Repo do
  use Ecto.Repo, otp_app: :bench, adapter: Ecto.Adapters.SQLite3
end

defmodule EctoBench.Item do
  use Ecto.Schema

  schema "items" do
    field(:name, :string)
    field(:price, :float)
    field(:count, :integer)
    timestamps()
  end
end

defmodule EctoBench.Work do
  @moduledoc false
  alias EctoBench.{Item, Repo}

  @type work :: :select | :get | :insert | {:ten, :get | :insert}

  @table """
  pragma journal_mode = wal;
  create table items (id integer primary key, name text, price real, count integer,
                      inserted_at text, updated_at text)
  """

  @spec prepare(:vm | :worker, Path.t()) :: :ok
  def prepare(place, database) do
    consolidate_protocols(:code.get_path())

    if place == :worker do
      {:ok, _} = Application.ensure_all_started(:hermod)
      Hermod.Nifs.move([:exqlite])
    end

    {:ok, _} = Application.ensure_all_started(:ecto_sqlite3)
    {:ok, connection} = Exqlite.Sqlite3.open(database)
    :ok = Exqlite.Sqlite3.execute(connection, @table)
    :persistent_term.put(__MODULE__, connection)
    in_vm? = File.read!("/proc/self/maps") =~ "sqlite3_nif"
    if in_vm? != (place == :vm), do: raise("exqlite does not run in the #{place}")

    {:ok, repo} = Repo.start_link(database: database, log: false, queue_target: 5000)
    Process.unlink(repo)
    Enum.each(1..20, fn _ -> run(:insert) end)
  end

  # A release does this too. Without it Ecto's own work would take longer, and hide the cost of a worker.
  @spec consolidate_protocols([charlist()]) :: :ok
  defp consolidate_protocols(paths) do
    Enum.each(Protocol.extract_protocols(paths), fn protocol ->
      {:ok, code} = Protocol.consolidate(protocol, Protocol.extract_impls(protocol, paths))
      {:module, _} = :code.load_binary(protocol, :code.which(protocol), code)
    end)
  end

  @doc "Returns the time of each run in microseconds."
  @spec times(work(), pos_integer()) :: [integer()]
  def times(work, count), do: for(_ <- 1..count, do: elem(:timer.tc(fn -> run(work) end), 0))

  @spec run(work()) :: term()
  defp run(:get), do: %Item{id: 7} = Repo.get(Item, 7)
  defp run(:insert), do: Repo.insert!(%Item{name: "an item", price: 1.5, count: 3})

  defp run(:select) do
    connection = :persistent_term.get(__MODULE__)
    {:ok, statement} = Exqlite.Sqlite3.prepare(connection, "select * from items where id = ?")
    :ok = Exqlite.Sqlite3.bind(statement, [7])
    {:ok, _} = Exqlite.Sqlite3.columns(connection, statement)
    {:ok, [[7 | _]]} = Exqlite.Sqlite3.fetch_all(connection, statement)
    {:ok, :idle} = Exqlite.Sqlite3.transaction_status(connection)
  end

  defp run({:ten, work}) do
    repeat = fn -> Enum.each(1..50, fn _ -> run(work) end) end
    Task.await_many(for(_ <- 1..10, do: Task.async(repeat)), :infinity)
  end
end
