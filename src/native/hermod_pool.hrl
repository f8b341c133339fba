%% The state of a pool, for hermod_pool, hermod_cancel, hermod_dispatch and hermod_slots. Each of these calls only those after it.

-type role() :: current | successor | standby | retired.

-record(worker, {
    slot :: pos_integer(),
    number = 0 :: non_neg_integer(),          % by which handles name it
    role :: role(),
    status = starting :: starting | waiting | ready | stopping,
    os_pid :: pos_integer() | undefined,
    connection :: pid() | undefined,
    servers = #{} :: #{atom() => pid()},
    has_state = false :: boolean(),           % that the VM knows of: servers, other processes with a proxy, or handles
    handles = 0 :: non_neg_integer(),         % after its last call
    made = 0 :: non_neg_integer(),            % handles, ever
    last_maker = 0 :: non_neg_integer(),      % the id of its last call that could have run anywhere, and made a handle
    queue = hermod_queue:new(1) :: hermod_queue:queue(), % the calls with its handles
    is_outdated = false :: boolean(),         % it stops after its call
    calls = 0 :: non_neg_integer(),
    running :: hermod_queue:entry() | undefined,
    concurrent = #{} :: #{pos_integer() => hermod_queue:entry()}, % the calls of a concurrent worker, instead
    since_us = 0 :: integer(),                % when it got that call
    cancelled :: timeout | caller | undefined,
    channel :: hermod_shm:channel() | undefined,
    route :: hermod_direct:route() | undefined,
    loan = none :: none | lent | withheld,    % withheld: until its next call
    adopted = 0 :: non_neg_integer()          % calls that their callers have handed over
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
