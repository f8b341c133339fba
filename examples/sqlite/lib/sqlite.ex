defmodule Sqlite do
  @moduledoc """
  SQLite in four workers. `mix compile` generates the functions from `c_src/sqlite.c`.
  """
  use Hermod, otp_app: :sqlite, size: 4
end
