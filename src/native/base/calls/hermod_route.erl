%% @private
%% What callers and the pool need to know of a worker: how to reach its connection, and the counters
%% that they all share. The worker's connection creates the route, and owns its tables.
-module(hermod_route).
-export([new/7, ask/3, tell/2]).
-export([sent/1, add_sent/2, handled/1, set_handled/2, has_proxies/1, set_has_proxies/2,
         is_usable/1, set_unusable/1, calls/1, count_call/1, poll_debt/1, set_poll_debt/2,
         had_handles/1, set_had_handles/1, is_in_callback/2, enter_callback/2, leave_callback/2]).
-export_type([route/0, question/0, note/0]).

-type route() :: #{
    number := pos_integer(),
    worker_pid := pid(), % its hermod_worker process
    os_pid := non_neg_integer(),
    connection := pid(),
    home := hermod_home:home(), % the VM's name, as the worker knows it
    guard := hermod_guard:guard(),
    given := hermod_given:given() | undefined,
    handles := hermod_handles:table(),
    replies := ets:table() | none, % see hermod_replies
    shared := atomics:atomics_ref()
}.

-type key() :: hermod_claims:key().
-type question() ::
    {await, key(), Offset :: non_neg_integer()} % waits until the frames up to there are handled
  | flush
  | sweep_latest
  | {sweep_holder, pid()}
  | {encode, term()}
  | {localize, hermod_guard:signal()}
  | {take_back | closed, key(), CallId :: pos_integer()}.
-type note() ::
    {opened, key()}
  | {imported, key(), {CallId :: pos_integer(), Answers :: pos_integer()},
     hermod_holders:holder(), hermod_handles:exports()}
  | {used, pid(), Numbers :: [non_neg_integer()]}
  | {dropped, CallId :: pos_integer()}          % the caller of a yielding NIF is gone
  | {refused, Function :: atom(), hermod_guard:excess()}
  | {no_descriptor, Reason :: term()}
  | {sweep_soon, Handles :: [reference()]}
  | collect_holders.

%% The indexes of the shared array
-define(SENT, 1).
-define(HANDLED, 2).
-define(HAS_PROXIES, 3).
-define(IS_UNUSABLE, 4).
-define(CALLS, 5).
-define(POLL_DEBT, 6).
-define(HAD_HANDLES, 7).
-define(IN_CALLBACK, 8).
-define(SHARED_SIZE, 8).

%% Called by the connection.
-spec new(Number :: pos_integer(), WorkerPid :: pid(), OsPid :: non_neg_integer(), hermod_home:home(),
          hermod_guard:guard(), hermod_given:given() | undefined, hermod_handles:table()) ->
          route().
new(Number, WorkerPid, OsPid, Home, Guard, Given, Handles) ->
    #{number => Number, worker_pid => WorkerPid, os_pid => OsPid, connection => self(),
      home => Home, guard => Guard, given => Given, handles => Handles, replies => none,
      shared => atomics:new(?SHARED_SIZE, [])}.

%% ---- the connection

%% The frames that the question has caused are sent when this returns, so the next call
%% follows them.
-spec ask(route(), question(), hermod_deadline:deadline()) -> {ok, term()} | timeout | closed.
ask(#{connection := Connection}, Question, Deadline) ->
    try
        {ok, gen_server:call(Connection, Question, hermod_deadline:time_left(Deadline))}
    catch
        exit:{timeout, _} -> timeout;
        exit:_ -> closed
    end.

-spec tell(route(), note()) -> ok.
tell(#{connection := Connection}, Note) -> gen_server:cast(Connection, Note).

%% ---- the counters

%% Returns how many bytes the connection has sent.
-spec sent(route()) -> non_neg_integer().
sent(#{shared := Shared}) -> atomics:get(Shared, ?SENT).

-spec add_sent(route(), non_neg_integer()) -> ok.
add_sent(#{shared := Shared}, Bytes) -> atomics:add(Shared, ?SENT, Bytes).

%% Returns how many bytes from the worker the connection has handled.
-spec handled(route()) -> non_neg_integer().
handled(#{shared := Shared}) -> atomics:get(Shared, ?HANDLED).

-spec set_handled(route(), non_neg_integer()) -> ok.
set_handled(#{shared := Shared}, Bytes) -> atomics:put(Shared, ?HANDLED, Bytes).

-spec has_proxies(route()) -> boolean().
has_proxies(#{shared := Shared}) -> atomics:get(Shared, ?HAS_PROXIES) =:= 1.

-spec set_has_proxies(route(), boolean()) -> ok.
set_has_proxies(#{shared := Shared}, HasProxies) ->
    atomics:put(Shared, ?HAS_PROXIES, if HasProxies -> 1; true -> 0 end).

%% Returns whether a new call may start in the worker.
-spec is_usable(route()) -> boolean().
is_usable(#{shared := Shared}) -> atomics:get(Shared, ?IS_UNUSABLE) =:= 0.

-spec set_unusable(route()) -> ok.
set_unusable(#{shared := Shared}) -> atomics:put(Shared, ?IS_UNUSABLE, 1).

%% Returns how many calls have started.
-spec calls(route()) -> non_neg_integer().
calls(#{shared := Shared}) -> atomics:get(Shared, ?CALLS).

-spec count_call(route()) -> ok.
count_call(#{shared := Shared}) -> atomics:add(Shared, ?CALLS, 1).

%% The debt grows while polling does not pay (hermod_exchange).
-spec poll_debt(route()) -> non_neg_integer().
poll_debt(#{shared := Shared}) -> atomics:get(Shared, ?POLL_DEBT).

-spec set_poll_debt(route(), non_neg_integer()) -> ok.
set_poll_debt(#{shared := Shared}, Debt) -> atomics:put(Shared, ?POLL_DEBT, Debt).

%% Returns whether the worker has ever sent a handle.
-spec had_handles(route()) -> boolean().
had_handles(#{shared := Shared}) -> atomics:get(Shared, ?HAD_HANDLES) =:= 1.

-spec set_had_handles(route()) -> ok.
set_had_handles(#{shared := Shared}) -> atomics:put(Shared, ?HAD_HANDLES, 1).

%% Returns whether the worker waits for a callback of this call.
-spec is_in_callback(route(), pos_integer()) -> boolean().
is_in_callback(#{shared := Shared}, CallId) -> atomics:get(Shared, ?IN_CALLBACK) =:= CallId.

-spec enter_callback(route(), pos_integer()) -> ok.
enter_callback(#{shared := Shared}, CallId) -> atomics:put(Shared, ?IN_CALLBACK, CallId).

%% After a timeout, the worker may already wait for a callback of another call.
-spec leave_callback(route(), pos_integer()) -> ok.
leave_callback(#{shared := Shared}, CallId) ->
    _ = atomics:compare_exchange(Shared, ?IN_CALLBACK, CallId, 0),
    ok.
