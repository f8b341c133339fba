%% Native code as a child of your application: C and C++ functions that are called like others and can't take the VM down.
%%
%%     hermod:child_spec([{name, native}, {otp_app, my_app}])    % in a supervisor's init/1
%%     {ok, 3} = hermod:call(native, vowels, [<<"hello world">>]).
%%
%% The C code runs in programs of its own, which this VM starts, watches and ends. docs/native.md is the reference; Elixir has the module Hermod.
-module(hermod).

-export([child_spec/1, start_link/1, call/3, call/4, info/1, restart/1, reload/1]).
-export([format_error/2]).
-export_type([option/0, reason/0]).

-include("hermod_call.hrl").

-define(LARGE, 65536).    % bytes of an answer that has come in memory of its own
-define(REF_BYTES, 2048). % more than a reference takes, with the longest name of a node

-type option() ::
    {name, atom()}                                  % registered; C functions appear under it in stack traces
  | {otp_app, atom()}                               % whose priv/native.so is loaded
  | {load, file:filename_all() | [file:filename_all()]} % other files
  | {module, atom()}                                % under which the functions are exported; the name
  | {size, pos_integer()}                           % programs, so calls at a time; 1
  | {servers, [atom()]}                             % names registered in the program that get a local process
  | {max_memory, pos_integer() | infinity}          % resident bytes; infinity
  | {max_silence, pos_integer()}                    % ms that a server's handler may block; 10 000
  | {start_timeout, pos_integer()}                  % ms until the program is ready; 5000
  | {shutdown, non_neg_integer()}                   % ms for it to end in order; 5000
  | {env, [{string(), string() | false}]}
  | {args, [string()]}.                             % further options of `hermod start'

%% Why there is no value: all but the last three are the end of the program that had the call.
-type reason() ::
    {signal, atom() | pos_integer()} | {exit_status, non_neg_integer()} | disconnected
  | timeout      % the program was ended, since it took too long
  | stopped      % the child was
  | busy         % no program was free in time
  | not_started
  | unsupported. % there is no program for this operating system

%% A child of a supervisor. Raises badarg, with what is wrong, for wrong options.
%% With the options of `hermod start' ({sname, "native"} ...) it is a node of the cluster, for which see hermod_member.
-spec child_spec([option()] | [{atom(), term()}]) -> supervisor:child_spec().
child_spec(Options) ->
    case hermod_member:is_member(Options) orelse hermod_options:read(Options) of
        true -> hermod_member:child_spec(Options);
        {ok, #{name := Name, shutdown := Patience}} ->
            %% Its programs have that long, and then a moment to be killed
            #{id => Name, start => {?MODULE, start_link, [Options]}, type => worker, shutdown => Patience + 2000};
        {error, Problem} ->
            refuse(Options, Problem)
    end.

%% Starts the programs; returns when all are ready.
-spec start_link([option()]) -> {ok, pid()} | ignore | {error, term()}.
start_link(Options) ->
    case {hermod_system:is_supported(), hermod_options:read(Options)} of
        {true, {ok, Read = #{load := Files}}} ->
            {Program, _, _} = hermod_options:command(Read),
            case [File || File <- [Program | Files], not filelib:is_regular(File)] of
                [] -> hermod_pool:start_link(Read);
                [Program | _] -> {error, {no_program, Program, "was the dependency hermod compiled?"}};
                [Missing | _] -> {error, {no_native_code, Missing, "was it compiled? mix.exs needs compilers: [:hermod] ++ Mix.compilers()"}}
            end;
        {_, {ok, _}} -> ignore;
        {_, {error, Problem}} -> refuse(Options, Problem)
    end.

-spec refuse(term(), term()) -> no_return().
refuse(Options, Problem) ->
    erlang:error(badarg, [Options], [{error_info, #{cause => #{1 => hermod_options:explain(Problem)}}}]).

%% @equiv call(Name, Function, Arguments, 5000)
-spec call(atom(), atom(), [term()]) -> {ok, term()} | {error, reason()}.
call(Name, Function, Arguments) ->
    call(Name, Function, Arguments, 5000).

%% Calls a C function. What it raises is raised here. The time, in ms, includes the wait for a free program; when it is over, the program that works on
%% the call is ended, and so it is when the calling process dies.
-spec call(atom(), atom(), [term()], timeout()) -> {ok, term()} | {error, reason()}.
call(Name, Function, Arguments, Timeout) when is_atom(Name), is_atom(Function), is_list(Arguments) ->
    Deadline = case Timeout of
        infinity -> infinity;
        _ when is_integer(Timeout), Timeout >= 0 -> erlang:monotonic_time(millisecond) + Timeout
    end,
    case hermod_pool:find(Name) of
        Place = #{telemetry := false} ->
            {Result, _} = call_at(Place, Function, Arguments, Deadline),
            Result;
        Place = #{} ->
            hermod_telemetry:call(Name, Function, length(Arguments), fun() -> call_at(Place, Function, Arguments, Deadline) end);
        undefined ->
            {error, case hermod_system:is_supported() of true -> not_started; false -> unsupported end}
    end.

%% The reference is three things: the monitor of the pool, the alias for the answer, and the id of the call on the wire.
call_at(Place = #{pool := Pool, module := Module}, Function, Arguments, Deadline) ->
    Ref = erlang:monitor(process, Pool, [{alias, reply_demonitor}]),
    %% Called through rpc, the group leader is a process elsewhere, which the program can't reach
    Leader = case group_leader() of
        Pid when node(Pid) =:= node() -> Pid;
        _ -> whereis(user)
    end,
    Request = {29, Ref, self(), Leader, {erpc, execute_call, 4}, [monitor, {reply, error_only}]},
    Frame = hermod_link:frame(Request, [Ref, Module, Function, Arguments]),
    program(Place) ! {call, #call{ref = Ref, caller = self(), deadline = Deadline, frame = Frame}},
    receive
        {Ref, Answer, Began} ->
            {result(Answer, Module, Function, Arguments), Began};
        {'DOWN', Ref, _, _, noproc} ->
            {{error, not_started}, undefined};
        {'DOWN', Ref, _, _, _} ->
            {{error, stopped}, undefined}
    end.

%% One that seems to be free. Should it not be, the call waits in the pool's queue.
program(#{programs := {Program}}) -> Program;
program(#{programs := Programs, busy := Busy}) ->
    Size = tuple_size(Programs),
    First = erlang:phash2(self(), Size),
    program(Programs, Busy, First, First + Size, Size).

program(Programs, _, End, End, Size) ->
    element(End rem Size + 1, Programs);
program(Programs, Busy, At, End, Size) ->
    Number = At rem Size + 1,
    case atomics:get(Busy, Number) of
        0 -> element(Number, Programs);
        1 -> program(Programs, Busy, At + 1, End, Size)
    end.

result({done, Outcome}, Module, Function, Arguments) ->
    case outcome(Outcome) of
        {_, return, Value} -> {ok, Value};
        {_, error, undef, [{Module, Function, _, _} | _]} -> no_function(Module, Function, Arguments);
        {_, error, Reason, Stack} -> erlang:raise(error, Reason, Stack ++ callers());
        {_, Class, Reason} -> erlang:raise(Class, Reason, callers());
        Reason -> erlang:error(Reason)
    end;
result({refused, Reason}, _, _, _) -> erlang:error(Reason);
result({ended, Why}, _, _, _) -> {error, Why}.

%% A value that is one large binary stays where it was received: binary_to_term/1 would copy it. The bytes are those of {Ref, return, Binary}.
outcome(<<131, 104, 3, Elements/binary>> = Outcome) when byte_size(Elements) > ?LARGE, binary_part(Elements, 0, 1) =:= <<90>> ->
    {Ref, Used} = binary_to_term(<<131, Elements:?REF_BYTES/binary>>, [used]),
    case Elements of
        <<_:(Used - 1)/binary, 119, 6, "return", 109, Size:32, Binary:Size/binary>> -> {Ref, return, Binary};
        _ -> binary_to_term(Outcome)
    end;
outcome(Outcome) ->
    binary_to_term(Outcome).

%% Who called, without this package's own functions.
callers() ->
    {current_stacktrace, Stack} = process_info(self(), current_stacktrace),
    [Frame || Frame = {Module, _, _, _} <- Stack, Module =/= ?MODULE, Module =/= hermod_telemetry, Module =/= 'Elixir.Hermod'].

%% undef would name a function that the caller, as a rule in a module of that name, has just gone through.
-spec no_function(atom(), atom(), [term()]) -> no_return().
no_function(Module, Function, Arguments) ->
    Cause = io_lib:format("the C code of ~ts exports no ~ts/~b: is it in HM_NATIVE?", [hermod_log:label(Module), Function, length(Arguments)]),
    erlang:error(badarg, [Module, Function, Arguments], [{error_info, #{cause => #{2 => Cause}}}]).

%% How many calls wait for a free program, and the programs: ready once they have started, without an os_pid while another is about to start.
-spec info(atom()) ->
    #{waiting := non_neg_integer(),
      programs := [#{os_pid := non_neg_integer() | undefined, calls := non_neg_integer(), ready := boolean(), busy := boolean()}]}.
info(Name) ->
    gen_server:call(Name, info).

%% Replaces the programs by new ones, each after its call.
-spec restart(atom()) -> ok.
restart(Name) ->
    gen_server:cast(Name, restart).

%% For compilers: the programs that have loaded this file start again with the new one, each after its call.
-spec reload(file:filename_all()) -> ok.
reload(File) ->
    Same = unicode:characters_to_list(File),
    lists:foreach(fun({Name, Files}) -> lists:member(Same, Files) andalso restart(Name) end, hermod_pool:running()).

%% What shells and Elixir print of a badarg from here (EEP 54).
-spec format_error(term(), erlang:stacktrace()) -> #{pos_integer() | general | reason => unicode:chardata()}.
format_error(_, [{_, _, _, Info} | _]) ->
    maps:get(cause, proplists:get_value(error_info, Info, #{}), #{}).
