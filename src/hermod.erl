%% Native code as a child of your application: C and C++ functions that are called like others and can't take the VM down.
%%
%%     hermod:child_spec([{name, native}, {otp_app, my_app}])    % in a supervisor's init/1
%%     {ok, 3} = hermod:call(native, vowels, [<<"hello world">>]).
%%
%% The C code runs in workers: OS processes that this VM starts, watches and ends. docs/native.md is the reference; Elixir has the module Hermod.
-module(hermod).

-export([child_spec/1, start_link/1, call/3, call/4, info/1, restart/1, reload/1]).
-export([format_error/2]).
-export_type([option/0, reason/0, info/0]).

-define(RESTART_MS, 250).

%% docs/native.md, "Options", has the meaning and the default of each.
-type option() ::
    {name, atom()}
  | {otp_app, atom()}
  | {load, file:filename_all() | [file:filename_all()]}
  | {module, atom()}
  | {size, pos_integer()}
  | {servers, [atom()]}
  | {grace, Ms :: non_neg_integer()}
  | {max_silence, Ms :: pos_integer()}
  | {start_timeout, Ms :: pos_integer()}
  | {shutdown, Ms :: non_neg_integer()}
  | {max_memory, Bytes :: pos_integer() | infinity}
  | {max_result, Bytes :: pos_integer()}
  | {max_unread, Bytes :: pos_integer()}
  | {max_atoms, non_neg_integer()}
  | {max_processes, non_neg_integer()}
  | {max_lines, PerSecond :: pos_integer()}
  | {env, [{string(), string() | false}]}
  | {args, [string()]}.

%% Why a call has no value.
-type reason() ::
    {signal, atom() | pos_integer()} | {exit_status, non_neg_integer()} % the worker ended during the call
  | disconnected   % the worker closed its connection, and was killed
  | protocol_error % the worker sent malformed data, and was killed
  | timeout        % the call started and did not finish in time
  | busy           % the call never started
  | stopped        % the child was stopped
  | not_started    % there is no child of this name
  | unsupported.   % Hermod has no program for this operating system

%% The calls that wait, and a map for each worker. `os_pid' is undefined while a worker is about to start.
-type info() :: #{waiting := non_neg_integer(),
                  programs := [#{os_pid := non_neg_integer() | undefined, calls := non_neg_integer(), ready := boolean(), busy := boolean()}]}.

%% A child of a supervisor. Raises badarg, with what is wrong, for wrong options.
%% With the options of `hermod start' ({sname, "native"} ...) it is a node of the cluster, for which see hermod_member.
-spec child_spec([option()] | [{atom(), term()}]) -> supervisor:child_spec().
child_spec(Options) ->
    case hermod_member:is_member(Options) orelse hermod_options:read(Options) of
        true -> hermod_member:child_spec(Options);
        {ok, #{name := Name, shutdown := Patience}} ->
            %% Its workers have that long, and then a moment to be killed
            #{id => Name, start => {?MODULE, start_link, [Options]}, type => worker, shutdown => Patience + 2000};
        {error, Problem} ->
            refuse(Options, Problem)
    end.

%% Starts the workers; returns when all are ready.
-spec start_link([option()]) -> {ok, pid()} | ignore | {error, term()}.
start_link(Options) ->
    case {hermod_system:is_supported(), hermod_options:read(Options)} of
        {true, {ok, Read = #{load := Files}}} ->
            Program = hermod_system:program(),
            case [File || File <- [Program | Files], not filelib:is_regular(File)] of
                [] -> hermod_pool:start_link(Read#{load := [filename:absname(File) || File <- Files]});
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

%% Calls a C function, and raises what it raises. The timeout, in ms, includes the wait for a free worker. The call is cancelled when the timeout is over, or
%% when the calling process exits.
-spec call(atom(), atom(), [term()], timeout()) -> {ok, term()} | {error, reason()}.
call(Name, Function, Arguments, Timeout)
        when is_atom(Name), is_atom(Function), is_list(Arguments), Timeout =:= infinity orelse (is_integer(Timeout) andalso Timeout >= 0) ->
    case hermod_pool:find(Name) of
        #{pool := Pool, module := Module, telemetry := false} ->
            element(1, hermod_call:run(Pool, Module, Function, Arguments, Timeout));
        #{pool := Pool, module := Module} ->
            hermod_telemetry:call(Name, Function, length(Arguments), fun() -> hermod_call:run(Pool, Module, Function, Arguments, Timeout) end);
        undefined ->
            {error, case hermod_system:is_supported() of true -> not_started; false -> unsupported end}
    end.

-spec info(atom()) -> info().
info(Name) ->
    hermod_pool:info(Name).

%% Replaces the workers. An old worker takes calls until its successor is ready, and stays if that fails to start. Returns when the new workers are ready,
%% or after 250 ms if they take longer.
-spec restart(atom()) -> ok.
restart(Name) ->
    hermod_pool:restart(Name, ?RESTART_MS).

%% For compilers: replaces the workers that have loaded this file. Returns when the new ones are ready, or have failed to start.
-spec reload(file:filename_all()) -> ok.
reload(File) ->
    Same = filename:absname(hermod_system:os_text(File)),
    lists:foreach(fun({Name, Files}) -> lists:member(Same, Files) andalso hermod_pool:restart(Name, infinity) end, hermod_pool:running()).

%% What shells and Elixir print of a badarg from here (EEP 54).
-spec format_error(term(), erlang:stacktrace()) -> #{pos_integer() | general | reason => unicode:chardata()}.
format_error(Reason, Stack) ->
    hermod_call:format_error(Reason, Stack).
