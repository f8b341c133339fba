ExUnit.start(
  capture_log: true,
  exclude: [:cluster, :build, :sanitizer],
  assert_receive_timeout: 30_000,
  timeout: 300_000
)
