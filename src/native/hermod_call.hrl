%% What the pool knows of a call. The arguments stay with the caller.
-record(call, {
    position :: integer(),                  % its place in the order of arrival; calls compare by this first field
    id :: pos_integer(),
    caller :: pid(),
    owner :: pid() | undefined,             % the process that waits for the result, or reads the stream
    is_nested = false :: boolean(),         % a callback makes this call
    function :: atom(),
    kind = call :: call | stream | resumed, % `resumed' is a NIF that has yielded
    worker = any :: pos_integer() | any,    % the number of the worker that owns the call's handles
    is_setup = false :: boolean(),          % calls of a set-up come first, and count towards no limit
    class = 0 :: hermod_claims:class(),
    timeout :: timeout(),
    deadline :: hermod_deadline:deadline()
}).

%% What a caller needs to know of a worker. The worker's connection creates it, and owns its tables.
-record(route, {
    number :: pos_integer(),
    worker :: pid(),
    os_pid :: non_neg_integer(),
    connection :: pid(),
    home = node() :: node(),                % the VM's name, as the worker knows it
    guard :: hermod_guard:guard(),
    given :: hermod_given:given() | undefined,
    handles :: hermod_handles:table(),
    shared :: atomics:atomics_ref()
}).

%% The indexes of a route's `shared' array
-define(SENT, 1).        % the bytes that the connection has sent
-define(HANDLED, 2).     % the bytes from the worker that the connection has handled
-define(HAS_PROXIES, 3).
-define(IS_UNUSABLE, 4). % 1 if no new call may start in the worker
-define(CALLS, 5).       % how many calls have started
-define(POLL_DEBT, 6).   % grows while polling does not pay (hermod_exchange)
-define(HAD_HANDLES, 7). % 1 once the worker has sent a handle
-define(IN_CALLBACK, 8). % the id of the call whose callback the worker waits for, or 0
-define(SHARED_SIZE, 8).

%% A call socket, as its borrower sees it. No key is ever used for a second socket.
-record(loan, {key :: hermod_claims:key(), socket :: socket:socket(), route :: #route{}}).

%% A borrowed socket.
-record(claim, {key :: hermod_claims:key(), worker :: pos_integer(), call :: #call{}, since_us :: integer()}).

%% The id of the call that sets a worker up
-define(SETUP_ID, 0).
