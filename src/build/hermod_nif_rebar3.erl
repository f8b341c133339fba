%% @private
%% The post hook that applies `{hermod, [{nifs, [...]}]}' from rebar.config. rebar3 runs it in the folder of that file,
%% and sets the environment variables that the hook reads.
-module(hermod_nif_rebar3).
-export([main/0]).

%% The entry point for `erl -s'.
-spec main() -> no_return().
main() ->
    case run(os:getenv("REBAR_DEPS_DIR"), file:consult("rebar.config")) of
        [] -> halt(0);
        Lines ->
            lists:foreach(fun(Line) -> io:format(standard_error, "hermod: ~ts~n", [Line]) end, Lines),
            halt(1)
    end.

run(false, _) ->
    ["REBAR_DEPS_DIR is not set: run this as a post hook of rebar3"];
run(_, {error, Reason}) ->
    [["rebar.config: ", file:format_error(Reason)]];
run(Dependencies, {ok, Config}) ->
    case proplists:get_value(hermod, Config, []) of
        [] -> patch({ok, []}, project(Dependencies));
        [{nifs, Entries}] when is_list(Entries) -> patch(hermod_nif_build:read(Entries), project(Dependencies));
        Other -> [io_lib:format("in rebar.config: expected {hermod, [{nifs, List}]}, got ~tp", [{hermod, Other}])]
    end.

patch({bad_entry, Entry}, _) ->
    [io_lib:format("in rebar.config: nifs: expected a module, an application, or one of them with options, got ~tp", [Entry])];
patch({bad_options, Name, Problem}, _) ->
    [io_lib:format("in rebar.config: nifs: ~tw: ~ts", [Name, Problem])];
patch({ok, Entries}, Project) ->
    case hermod_system:supports_nifs() of
        true ->
            {Listed, NotFound} = hermod_nif_build:resolve(Entries, Project),
            HasSandbox = fun(Keys) -> asking_files(any, Keys) =/= [] end,
            {_, Failed} = hermod_nif_build:update(hermod_nif_fallback:mark(Listed, HasSandbox, Project), Project),
            lists:foreach(fun warn/1, hermod_nif_build:warnings(Listed, Project)),
            explain(NotFound ++ Failed, Project);
        false ->
            Names = hermod_nif_fallback:names(Entries, Project),
            fall_back(hermod_nif_fallback:judge(Entries, asking_files(required, Names)))
    end.

fall_back(ok) ->
    [];
fall_back({warning, Text}) ->
    warn(Text),
    [];
fall_back({error, Text}) ->
    [Text].

warn(Text) -> io:format(standard_error, "hermod: warning: ~ts~n", [Text]).

asking_files(Kind, Names) ->
    Files = filelib:wildcard("config/**/*.config{,.src}") ++ filelib:wildcard("sys.config{,.src}"),
    [File || File <- Files, filelib:is_regular(File), asks_for_sandbox(Kind, File, Names)].

%% A template with ${VARIABLES} is not a term, so only its text can tell. A file that can't be read counts as asking.
asks_for_sandbox(Kind, File, Names) ->
    {Asks, Harmless} = case Kind of
        any -> {fun hermod_nif_fallback:names_sandbox/1, "false"};
        required -> {fun hermod_nif_fallback:requires_sandbox/1, "false|\\[\\s*{optional,\\s*true}"}
    end,
    case file:consult(File) of
        {ok, [Apps]} when is_list(Apps) ->
            lists:any(Asks, [Options || {_, Keys = [_ | _]} <- Apps, {Key, Options} <- Keys, lists:member(Key, Names)]);
        _ ->
            case file:read_file(File) of
                {ok, Text} -> re:run(Text, ["^[^%\\n]*\\bsandbox\\s*(,|=>)\\s*+(?!", Harmless, ")"], [multiline]) =/= nomatch;
                {error, _} -> true
            end
    end.

explain([], _) ->
    [];
explain(Problems, Project) ->
    Candidates = case [io_lib:write_atom(Module) || {_, Modules} <- hermod_nif_build:candidates(Project), Module <- Modules] of
        [] -> "no module of this project or its dependencies loads a NIF";
        Names -> ["these modules load a NIF: " | lists:join(", ", Names)]
    end,
    [io_lib:format("in rebar.config: nifs: ~tw ~ts", [Name, Problem]) || {Name, Problem} <- Problems] ++ [Candidates].

%% A checkout overrides the dependency of the same name.
project(Dependencies) ->
    Build = filename:dirname(Dependencies),
    Folders = filelib:wildcard("checkouts/*", Build) ++ filelib:wildcard(filename:basename(Dependencies) ++ "/*", Build),
    App = case filelib:wildcard("src/*.app.src") of
        [File] -> list_to_atom(filename:basename(File, ".app.src"));
        _ -> undefined
    end,
    {ok, Here} = file:get_cwd(),
    #{app => App,
      rank => case lists:member("_build", filename:split(Here)) of true -> 1; false -> 0 end,
      build => Build,
      apps => lists:ukeysort(1, [{list_to_atom(filename:basename(Folder)), Folder} || Folder <- Folders])}.
