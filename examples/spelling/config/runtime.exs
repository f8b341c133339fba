import Config

config :spelling, Spelling,
  size: 2,
  setup: [affixes: "/usr/share/hunspell/en_US.aff", words: "/usr/share/hunspell/en_US.dic"]
