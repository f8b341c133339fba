%% The state that hermod_lending shares with hermod_dispatch and hermod_overdue.

-define(CHECK_MS, 100).

-record(worker, {
    route :: hermod_route:route(),
    listener :: hermod_listener:listener(),
    status = starting :: hermod_lending:status(),
    is_updating = false :: boolean(),     % if true, it gets only the calls of its set-up for now
    is_concurrent :: boolean(),
    calls_left :: non_neg_integer() | infinity,
    why_stop = replaced :: replaced | finished,
    drain :: hermod_drain:drain() | undefined
}).

-record(lending, {
    options :: hermod_options:options(),
    capacity :: hermod_lending:capacity(), % of a concurrent worker
    claims :: hermod_claims:claims(),
    bindings :: hermod_bindings:bindings(),
    waiting :: hermod_waiting:waiting(),
    sockets :: hermod_call_sockets:sockets(),
    workers = #{} :: #{pos_integer() => #worker{}},
    refusal = keep :: hermod:reason() | keep,
    is_finishing = false :: boolean(),
    is_checking = false :: boolean()
}).
