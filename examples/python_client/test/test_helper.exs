ExUnit.start(assert_receive_timeout: 60_000)
