%% A call of a function, on its way from the caller through the pool to a worker. See hermod_call.
-record(call, {
    id :: pos_integer(),                    % ascending, so that it also gives the order of the queue
    alias :: reference(),                   % where the answer goes
    progress :: atomics:atomics_ref(),      % whether and when a worker has started it
    caller :: pid(),
    leader :: pid(),                        % the group leader of the function
    function :: atom(),
    request :: {encoded, iodata()} | {term, [term()]}, % a request with pids is encoded when its worker is known
    timeout :: timeout(),
    deadline :: infinity | integer()        % monotonic time in ms
}).
