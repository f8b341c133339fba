[
  inputs: [
    "{mix,.formatter}.exs",
    "{c_src,lib}/**/*.ex",
    "scripts/*.exs",
    "test/{bench,checks,hosts,lib,native_app,manual,rustler}/**/*.{ex,exs}"
  ],
  subdirectories: Enum.map(Path.wildcard("examples/*/mix.exs"), &Path.dirname/1),
  line_length: 110
]
