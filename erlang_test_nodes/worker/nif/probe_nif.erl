%% The module of c_src/probe_nif.c, as a package would have it.
-module(probe_nif).
-export([load/2, remember/2, recall/2, recall/3]).
-export([box/1, number/1, keep/1, kept/0, release/0, watch/2, unwatch/1, select/3, write/1, send_from_thread/3, steps/2, wait_at_gate/1, open_gate/0,
         echo/1, facts/2, time_ns/0, many_keys/0, print/1, encode/1, encode_new_box/2, return_box/0, decode_safely/1, os_pid/0, has_cookie/0, overflow/0,
         last_destroyed/0, block_destructors/1, wait_on_cpu/1, echo_at_gate/2, endless/1, store/3,
         calls_of_thread/0, echo_through_int/1, can_allocate/1, sleep/1, append_digit/1, digits/0, buffer_line/1]).

-spec load(file:filename(), term()) -> ok | {error, {atom(), string()}}.
load(Path, Info) -> erlang:load_nif(Path, Info).

-spec remember(pid(), term()) -> term().
remember(_, _) -> erlang:nif_error(not_loaded).

-spec recall(pid(), term()) -> boolean().
recall(_, _) -> erlang:nif_error(not_loaded).

-spec recall(pid(), term(), encoded) -> boolean().
recall(_, _, _) -> erlang:nif_error(not_loaded).

-spec append_digit(term()) -> term().
append_digit(_) -> erlang:nif_error(not_loaded).

-spec digits() -> term().
digits() -> erlang:nif_error(not_loaded).

-spec buffer_line(term()) -> term().
buffer_line(_) -> erlang:nif_error(not_loaded).

-spec box(term()) -> term().
box(_) -> erlang:nif_error(not_loaded).

-spec number(term()) -> term().
number(_) -> erlang:nif_error(not_loaded).

-spec keep(term()) -> term().
keep(_) -> erlang:nif_error(not_loaded).

-spec kept() -> term().
kept() -> erlang:nif_error(not_loaded).

-spec release() -> term().
release() -> erlang:nif_error(not_loaded).

-spec last_destroyed() -> term().
last_destroyed() -> erlang:nif_error(not_loaded).

-spec block_destructors(term()) -> term().
block_destructors(_) -> erlang:nif_error(not_loaded).

-spec watch(term(), term()) -> term().
watch(_, _) -> erlang:nif_error(not_loaded).

-spec unwatch(term()) -> term().
unwatch(_) -> erlang:nif_error(not_loaded).

-spec select(term(), term(), term()) -> term().
select(_, _, _) -> erlang:nif_error(not_loaded).

-spec write(term()) -> term().
write(_) -> erlang:nif_error(not_loaded).

-spec send_from_thread(term(), term(), term()) -> term().
send_from_thread(_, _, _) -> erlang:nif_error(not_loaded).

-spec many_keys() -> term().
many_keys() -> erlang:nif_error(not_loaded).

-spec steps(term(), term()) -> term().
steps(_, _) -> erlang:nif_error(not_loaded).

-spec wait_at_gate(term()) -> term().
wait_at_gate(_) -> erlang:nif_error(not_loaded).

-spec open_gate() -> term().
open_gate() -> erlang:nif_error(not_loaded).

-spec echo(term()) -> term().
echo(_) -> erlang:nif_error(not_loaded).

-spec facts(term(), term()) -> term().
facts(_, _) -> erlang:nif_error(not_loaded).

-spec time_ns() -> term().
time_ns() -> erlang:nif_error(not_loaded).

-spec print(term()) -> term().
print(_) -> erlang:nif_error(not_loaded).

-spec encode(term()) -> term().
encode(_) -> erlang:nif_error(not_loaded).

-spec encode_new_box(term(), term()) -> term().
encode_new_box(_, _) -> erlang:nif_error(not_loaded).

-spec return_box() -> term().
return_box() -> erlang:nif_error(not_loaded).

-spec decode_safely(term()) -> term().
decode_safely(_) -> erlang:nif_error(not_loaded).

-spec os_pid() -> term().
os_pid() -> erlang:nif_error(not_loaded).

-spec has_cookie() -> term().
has_cookie() -> erlang:nif_error(not_loaded).

-spec overflow() -> term().
overflow() -> erlang:nif_error(not_loaded).

-spec wait_on_cpu(term()) -> term().
wait_on_cpu(_) -> erlang:nif_error(not_loaded).

-spec echo_at_gate(term(), term()) -> term().
echo_at_gate(_, _) -> erlang:nif_error(not_loaded).

-spec endless(term()) -> term().
endless(_) -> erlang:nif_error(not_loaded).

-spec store(term(), term(), term()) -> term().
store(_, _, _) -> erlang:nif_error(not_loaded).

-spec calls_of_thread() -> term().
calls_of_thread() -> erlang:nif_error(not_loaded).

-spec echo_through_int(term()) -> term().
echo_through_int(_) -> erlang:nif_error(not_loaded).

-spec can_allocate(term()) -> term().
can_allocate(_) -> erlang:nif_error(not_loaded).

-spec sleep(term()) -> term().
sleep(_) -> erlang:nif_error(not_loaded).
