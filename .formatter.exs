[
  inputs: [
    "{mix,.formatter}.exs",
    "{c_src,lib}/**/*.ex",
    "scripts/*.exs",
    "test/{bench,checks,lib}/**/*.{ex,exs}",
    "test/projects/{hosts,manual,native_app,rustler}/**/*.{ex,exs}"
  ],
  subdirectories: Enum.map(Path.wildcard("examples/*/mix.exs"), &Path.dirname/1),
  line_length: 110
]
