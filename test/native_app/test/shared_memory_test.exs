defmodule MyApp.SharedMemoryTest do
  # The worker_* suites test the transport itself
  use ExUnit.Case

  defmodule Shared do
    use Hermod, otp_app: :my_app, transport: :shared_memory, timeout: 60_000, start_timeout: 60_000
  end

  defp has_page? do
    [os_pid] = MyApp.Facts.os_pids(Shared)
    File.read!("/proc/#{os_pid}/maps") =~ "/memfd:hermod"
  end

  test "typed functions give values, errors and handles, also after a crash" do
    start_supervised!(Shared)
    for n <- 1..1000, do: assert(Shared.twice(n) == 2 * n)
    assert has_page?() == MyApp.Facts.may_share_memory?()
    assert Shared.try_half(3) == {:error, "3 is odd"}
    assert_raise ArgumentError, fn -> Shared.twice(String.to_atom("one")) end
    cell = Shared.new_cell(7)
    assert Shared.read_cell(cell) == 7

    assert assert_raise(Hermod.Error, &Shared.segfault/0).reason == {:signal, :sigsegv}
    assert Shared.twice(21) == 42
    assert assert_raise(Hermod.Error, fn -> Shared.read_cell(cell) end).reason == :stale_handle
    assert has_page?() == MyApp.Facts.may_share_memory?()
  end
end
