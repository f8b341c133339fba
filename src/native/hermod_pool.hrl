%% The state of a pool, shared by hermod_pool, hermod_cancel, hermod_dispatch and hermod_slots. Each of these modules calls only those listed after it.

-type role() :: current | successor | standby | retired.

-record(worker, {
    slot :: pos_integer(),
    number = 0 :: non_neg_integer(),          % identifies the worker in its handles
    role :: role(),
    status = starting :: starting | waiting | ready | stopping,
    os_pid :: pos_integer() | undefined,
    connection :: pid() | undefined,
    servers = #{} :: #{atom() => pid()},
    has_state = false :: boolean(),           % whether the VM knows of state in the worker: servers, other processes with a proxy, or handles
    handles = 0 :: non_neg_integer(),         % how many handles it had after its last call
    made = 0 :: non_neg_integer(),            % how many handles it has created so far
    last_made_by = 0 :: non_neg_integer(),    % the id of its last call that created a handle and could have run on any worker
    queue = hermod_queue:new(1) :: hermod_queue:queue(), % the waiting calls that use its handles
    is_outdated = false :: boolean(),         % if true, the worker stops after its current call
    calls = 0 :: non_neg_integer(),
    running :: hermod_queue:entry() | undefined,
    concurrent = #{} :: #{pos_integer() => hermod_queue:entry()}, % a concurrent worker has its calls here instead of in `running'
    since_us = 0 :: integer(),                % when the worker got the running call
    cancelled :: timeout | caller | undefined,
    channel :: hermod_shm:channel() | undefined,
    route :: hermod_direct:route() | undefined,
    loan = none :: none | lent | withheld,    % lent: callers may call it directly; withheld: it is not lent before its next call
    adopted = 0 :: non_neg_integer()          % the number of direct calls that callers have handed over
}).

-record(state, {
    context :: hermod_pool:context(),
    output_pid :: pid(),
    workers = #{} :: #{pid() => #worker{}},
    idle = [] :: [pid()],
    stuck = [] :: [pid()],                    % workers that get a standby as soon as a call waits
    queue :: hermod_queue:queue(),
    bad_starts = #{} :: #{Slot :: pos_integer() => [Ms :: integer()]},
    loaded :: {ok, module(), [{atom(), arity()}]} | undefined,
    routes :: hermod_direct:routes() | undefined,
    restarting = [] :: [gen_server:from()]
}).
