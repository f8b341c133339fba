ExUnit.start(capture_log: true, assert_receive_timeout: 60_000, timeout: 300_000)
