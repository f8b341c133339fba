%% A call of a function, on its way from the caller through the pool to a worker. See hermod_call.
-record(call, {
    id :: pos_integer(),                    % ascending, so that it also gives the order of the queue
    alias :: reference() | undefined,       % where the answer goes
    progress :: atomics:atomics_ref() | integer(), % whether and when a worker has started it; of a direct call, when it did
    pool :: pid(),
    worker :: pos_integer() | any,          % the number of the one that has the call's handles
    kind :: call | stream,
    caller :: pid(),
    leader :: pid(),                        % the group leader of the function
    function :: atom(),
    request :: {encoded, iodata()} | {term, [term()]}, % a request with pids is encoded when its worker is known
    gives = [] :: [hermod_given:key()],     % to a sandboxed worker
    timeout :: timeout(),
    deadline :: infinity | integer()        % monotonic time in ms
}).

%% The id of the call that sets a worker up
-define(SETUP_ID, 0).

%% The items of a stream that its consumer asks for at a time (c_src/node/worker.h)
-define(DEMAND, 8).
