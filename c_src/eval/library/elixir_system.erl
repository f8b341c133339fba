-module('Elixir.System').
-export([system_time/0, system_time/1, os_time/0, os_time/1, monotonic_time/0, monotonic_time/1, unique_integer/0, unique_integer/1,
         otp_release/0, pid/0, schedulers/0, schedulers_online/0]).
-shell_only([version/0, build_info/0]).
system_time() -> erlang:system_time().
system_time(U) -> erlang:system_time(U).
os_time() -> erlang:system_time().
os_time(U) -> erlang:system_time(U).
monotonic_time() -> erlang:monotonic_time().
monotonic_time(U) -> erlang:monotonic_time(U).
unique_integer() -> erlang:unique_integer().
unique_integer(O) -> erlang:unique_integer(O).
otp_release() -> list_to_binary(erlang:system_info(otp_release)).
pid() -> list_to_binary(os:getpid()).
schedulers() -> erlang:system_info(schedulers).
schedulers_online() -> erlang:system_info(schedulers_online).

%% Outside a shell, the calling node answers these two.
-spec version() -> no_return().
version() -> no_elixir().
-spec build_info() -> no_return().
build_info() -> no_elixir().
-spec no_elixir() -> no_return().
no_elixir() -> '$shell':refuse(<<"Hermod has no version of Elixir. runtime_info() shows its own version.">>).
