%% @private
%% Builds priv/hermod when a project turns out to need it. For a project with `nifs', the dependency's own
%% compilation has made only the two small programs.
-module(hermod_program).
-export([is_pending/0, starts_child/1, is_child_in_files/1, build/1]).

-define(IS_HERMOD(Module), (Module =:= hermod orelse Module =:= 'Elixir.Hermod')).

-spec is_pending() -> boolean().
is_pending() ->
    filelib:is_regular(hermod_system:watchdog()) andalso not filelib:is_regular(installed())
        andalso os:getenv("HERMOD_PROGRAMS") =/= "nifs".

installed() -> hermod_system:program_file().

%% ---- who needs it

%% Whether a module in this folder calls a function that starts a child, or uses Hermod's name as a value,
%% as in {Hermod, Options}.
-spec starts_child(Ebin :: file:filename()) -> boolean().
starts_child(Ebin) ->
    lists:any(fun(Name) -> module_starts_child(filename:join(Ebin, Name)) end, filelib:wildcard("*.beam", Ebin)).

module_starts_child(File) ->
    {ok, Bytes} = file:read_file(File),
    Beam = hermod_nif_patch:original(Bytes),
    try
        has_name(Beam) andalso uses_name(beam_disasm:file(Beam))
    catch
        error:_ -> true
    end.

%% This is much faster than disassembling.
has_name(Beam) ->
    {ok, {_, [{_, Atoms}, {_, Literals}]}} = beam_lib:chunks(Beam, ["AtU8", "LitT"], [allow_missing_chunks]),
    binary:match(iolist_to_binary([Atoms, literals(Literals)]), [<<"hermod">>, <<"Hermod">>]) =/= nomatch.

literals(missing_chunk) -> <<>>;
literals(<<0:32, Plain/binary>>) -> Plain;
literals(<<_:32, Compressed/binary>>) -> zlib:uncompress(Compressed).

uses_name({error, beam_disasm, _}) -> true;
uses_name({extfunc, Module, Name, _}) -> ?IS_HERMOD(Module) andalso lists:member(Name, [child_spec, start_link]);
uses_name([hermod, Event, _]) when Event =:= call; Event =:= program -> false; % a telemetry event
uses_name([Head | Tail]) -> uses_name(Head) orelse uses_name(Tail);
uses_name(Tuple) when is_tuple(Tuple) -> uses_name(tuple_to_list(Tuple));
uses_name(Map) when is_map(Map) -> uses_name(maps:values(Map));
uses_name(Fun) when is_function(Fun) -> uses_name(erlang:fun_info(Fun, module));
uses_name(Other) -> ?IS_HERMOD(Other).

%% Whether the configuration or a script of the project in the current folder names a child. `Others' are files
%% that may lie outside the usual folders.
-spec is_child_in_files(Others :: [file:filename_all()]) -> boolean().
is_child_in_files(Others) ->
    Files = filelib:wildcard("{config,rel,priv}/**/*.{exs,eex,escript,config,config.src}")
        ++ filelib:wildcard("sys.config{,.src}") ++ Others,
    lists:any(fun file_names_child/1, Files).

file_names_child(File) ->
    Child = "\\bHermod\\b(?!\\.\\w)|{\\s*:?hermod\\s*,|\\b[Hh]ermod[.:](start_link|child_spec)",
    case file:read_file(File) of
        {ok, Text} -> re:run(Text, ["^(?!\\s*(#(?!{)|%(?!{))).*(", Child, ")"], [multiline]) =/= nomatch;
        {error, _} -> false
    end.

%% ---- the build

%% `Root' has Hermod's sources. With `linked', they are next to the real priv/. A release has none.
-spec build(Root :: file:filename_all() | linked) -> ok | error.
build(linked) ->
    Priv = code:priv_dir(hermod),
    Real = case file:read_link(Priv) of
        {ok, Target} -> filename:absname(Target, filename:dirname(Priv));
        {error, _} -> Priv
    end,
    build(filename:dirname(Real));
build(Root) ->
    Script = filename:join(Root, "scripts/get-program"),
    case filelib:is_regular(Script) andalso global:trans({?MODULE, self()}, fun() -> run(Script) end, [node()]) of
        0 -> install(filename:join(Root, "priv/hermod"));
        _ -> error
    end.

%% The caller may trap exits, so the port must leave no message behind.
run(Script) ->
    Port = open_port({spawn_executable, filename:join(code:root_dir(), "bin/escript")},
                     [binary, exit_status, stderr_to_stdout, {args, [Script]}, {env, [{"HERMOD_PROGRAMS", "all"}]}]),
    Status = show_output(Port),
    unlink(Port),
    receive {'EXIT', Port, _} -> Status after 0 -> Status end.

show_output(Port) ->
    receive
        {Port, {data, Text}} ->
            io:format("~ts", [Text]),
            show_output(Port);
        {Port, {exit_status, Status}} ->
            Status
    end.

%% With build_embedded, Mix has copied priv/ instead of linking it.
install(Built) ->
    case filelib:is_regular(Built) andalso is_pending() of
        true ->
            {ok, _} = file:copy(Built, installed()),
            ok = file:change_mode(installed(), 8#755);
        false ->
            ok
    end.
