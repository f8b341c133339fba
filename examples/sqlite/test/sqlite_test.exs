defmodule SqliteTest do
  use ExUnit.Case
  @moduletag :capture_log

  @endless "with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n"

  # Each test gets new sandboxed workers, with enough time for a busy machine
  @moduletag :tmp_dir
  setup %{tmp_dir: folder} do
    Application.stop(:sqlite)
    sandbox = [write: [folder], optional: true]

    start_supervised!(
      {Sqlite, sandbox: sandbox, timeout: 60_000, grace: 60_000, start_timeout: 60_000}
    )

    {:ok, db} = Sqlite.open(":memory:")
    %{db: db}
  end

  test "each caller gets the rows of its own database" do
    names = for n <- 1..8, do: "user #{n}"

    tasks =
      for name <- names do
        Task.async(fn ->
          {:ok, db} = Sqlite.open(":memory:")
          rows(db, "create table users (name)")
          {:ok, insert} = Sqlite.prepare(db, "insert into users values (?), (null)")
          :ok = Sqlite.bind(insert, 1, name)
          false = Sqlite.step(insert)
          db
        end)
      end

    for {db, name} <- Enum.zip(Task.await_many(tasks, :infinity), names),
        do: assert(rows(db, "select name from users") == [name, nil])
  end

  test "a database is a file in the sandbox's folder", %{tmp_dir: folder} do
    {:ok, db} = Sqlite.open(Path.join(folder, "shop.db"))
    assert rows(db, "pragma journal_mode = wal") == ["wal"]
    rows(db, "create table users as select 'alice' as name")
    Hermod.close(db)

    {:ok, db} = Sqlite.open(Path.join(folder, "shop.db"))
    assert rows(db, "select name from users") == ["alice"]
  end

  test "errors are in SQLite's words", %{db: db} do
    assert Sqlite.open("/no/such/shop.db") == {:error, "unable to open database file"}
    assert Sqlite.prepare(db, "select * from users") == {:error, "no such table: users"}
    assert Sqlite.prepare(db, "") == {:error, "the text has no statement"}
    assert_raise RuntimeError, "malformed JSON", fn -> rows(db, "select json('{')") end

    {:ok, s} = Sqlite.prepare(db, "select 1")
    assert_raise ArgumentError, ~r/n: expected int, got :x/, fn -> Sqlite.column(s, :x) end
  end

  test "closing a database closes its statements", %{db: db} do
    {:ok, s} = Sqlite.prepare(db, "select 1")
    Hermod.close(db)
    assert %Hermod.Error{reason: :closed} = catch_error(Sqlite.step(s))
  end

  test "a timeout interrupts the query and keeps the database", %{db: db} do
    {:ok, s} = Sqlite.prepare(db, @endless)
    wait_until(fn -> catch_error(Sqlite.step(s, timeout: 100)).reason == :timeout end)
    assert rows(db, "select 1") == ["1"]
  end

  test "a crash fails its call, and makes the handles of that worker stale", %{db: db} do
    {:ok, s} = Sqlite.prepare(db, @endless)
    wait_until(fn -> not Enum.any?(workers(), & &1.busy) end)
    query = Task.async(fn -> catch_error(Sqlite.step(s)) end)
    worker = wait_until(fn -> Enum.find(workers(), & &1.busy) end)
    System.cmd("kill", ["-SEGV", "#{worker.os_pid}"])

    assert %Hermod.Error{reason: {:signal, :sigsegv}} = Task.await(query, :infinity)
    assert %Hermod.Error{reason: :stale_handle} = catch_error(Sqlite.prepare(db, "select 1"))
    {:ok, db} = Sqlite.open(":memory:")
    assert rows(db, "select 1") == ["1"]
  end

  defp rows(db, sql) do
    {:ok, s} = Sqlite.prepare(db, sql)

    Stream.repeatedly(fn -> Sqlite.step(s) end)
    |> Stream.take_while(& &1)
    |> Enum.map(fn _ -> Sqlite.column(s, 0) end)
  end

  defp workers, do: Hermod.info(Sqlite).programs

  defp wait_until(fact) do
    with nothing when nothing in [nil, false] <- fact.() do
      Process.sleep(10)
      wait_until(fact)
    end
  end
end
