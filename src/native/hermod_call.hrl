%% A call of a function, on its way from the caller through the pool to a worker. See hermod_call.
-record(call, {
    id :: pos_integer(),                    % ids increase, so they also give the order of the queue
    alias :: reference() | undefined,       % where the answer goes
    progress :: atomics:atomics_ref() | integer(), % whether and when a worker started the call; a direct call has only the start time
    pool :: pid(),
    worker :: pos_integer() | any,          % the number of the worker that owns the call's handles
    kind :: call | stream,
    caller :: pid(),
    leader :: pid(),                        % the group leader that the function gets
    function :: atom(),
    request :: {encoded, iodata()} | {term, [term()]}, % a request with pids is encoded when its worker is known
    gives = [] :: [hermod_given:key()],     % the pids, ports and references that the call gives to a sandboxed worker
    timeout :: timeout(),
    deadline :: infinity | integer()        % monotonic time in ms
}).

%% The id of the call that sets a worker up
-define(SETUP_ID, 0).

%% How many items a stream's consumer requests at a time (c_src/node/worker.h)
-define(DEMAND, 8).
