%% @private
%% Turns the exit reason of a hermod_worker process into the errors that users see.
-module(hermod_ending).
-export([start_error/1, block_error/1, call_error/1, is_excused/1]).

%% For a child whose first worker has failed to start.
-spec start_error(term()) -> term().
start_error({shutdown, #{why := {Step, _} = Why}}) when Step =:= setup; Step =:= after_start; Step =:= sandbox -> Why;
start_error({shutdown, #{why := {load_nif, _, _} = Why}}) -> Why;
start_error({shutdown, #{why := undefined, status := Status, last_lines := Lines}}) -> {program, Status, Lines};
start_error({shutdown, #{why := Why, last_lines := Lines}}) -> {program, Why, Lines};
start_error(Reason) -> Reason.

%% For a block whose worker has failed to start.
-spec block_error(term()) -> hermod:reason().
block_error({shutdown, #{why := Why}}) when element(1, Why) =:= sandbox; Why =:= out_of_memory -> Why;
block_error({shutdown, #{why := {cannot_start, Reason}}})
        when Reason =:= eagain; Reason =:= emfile; Reason =:= enfile; Reason =:= system_limit ->
    busy;
%% A NIF worker closes each call socket for which it gets no thread.
block_error({shutdown, #{why := {no_connection, _}}}) ->
    busy;
block_error({shutdown, #{why := undefined, status := {exit_status, _}, last_lines := Lines}}) ->
    case lists:any(fun is_out_of_pids/1, Lines) of
        true -> busy;
        false -> load_failed
    end;
block_error(_) -> load_failed.

%% Hermod's programs print this before they exit, if the system refuses them a process or a thread.
is_out_of_pids(Line) ->
    re:run(Line, "^hermod[a-z -]*: .*: Resource temporarily unavailable$") =/= nomatch.

%% For the calls that were running.
-spec call_error(term()) -> hermod:reason().
call_error({shutdown, #{why := Why}}) when Why =:= disconnected; Why =:= protocol_error; Why =:= out_of_memory -> Why;
call_error({shutdown, #{why := not_reading}}) -> protocol_error;
call_error({shutdown, #{why := {forbidden, _}}}) -> forbidden;
call_error({shutdown, #{status := Status}}) -> Status;
call_error(_) -> disconnected. % the hermod_worker process has crashed or was killed

%% Returns true if this exit is no failed start, even if the worker never got a call.
-spec is_excused(term()) -> boolean().
is_excused({shutdown, #{why := Why}}) -> Why =:= replaced orelse Why =:= silence;
is_excused(_) -> false.
