# TEST_CASE selects one ExUnit test by name. Load this file after ExUnit.start/1.
name = System.get_env("TEST_CASE", "")
if name != "", do: ExUnit.configure(exclude: [:test], include: [test: "test " <> name])
