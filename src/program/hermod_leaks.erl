%% @private
%% Collects AddressSanitizer's reports of leaks, so that they fail a Mix task such as `mix test'.
%%
%% A worker or node looks for leaks when it stops (hermod_sanitizer). Hermod.LeakCheck stops them all
%% before Mix exits. Without Mix or without the sanitizer, this module keeps nothing.
-module(hermod_leaks).
-export([watch/0, owners/0, note/1, reports/0]).

%% Each process calls this before it opens a watchdog.
-spec watch() -> ok.
watch() ->
    case os:getenv("HERMOD_SANITIZE") =:= "address" andalso whereis('Elixir.Mix.State') =/= undefined
         andalso code:ensure_loaded('Elixir.Hermod.LeakCheck') of
        {module, Check} ->
            _ = hermod_registry:add({?MODULE, self()}, self()),
            _ = is_watching() orelse Check:run_at_exit(),
            persistent_term:put(?MODULE, true);
        _ ->
            ok
    end.

-spec is_watching() -> boolean().
is_watching() -> persistent_term:get(?MODULE, false).

%% Returns the processes that may still get a report. Each exits after its OS process.
-spec owners() -> [pid()].
owners() -> hermod_registry:match({?MODULE, '_'}).

%% Keeps a finding if it is about leaks. Many workers may have the same leak, so its key has no numbers.
-spec note(Finding :: [binary(), ...]) -> ok.
note([Heading | _] = Lines) ->
    case is_watching() andalso binary:match(Heading, <<"LeakSanitizer">>) =/= nomatch of
        true ->
            Key = re:replace(Lines, "0x[0-9a-f]+|==\\d+==|\\d+ \\w+\\(s\\)", "", [global, {return, binary}]),
            persistent_term:put({?MODULE, Key}, Lines);
        false ->
            ok
    end.

-spec reports() -> [[binary()]].
reports() -> [Lines || {{?MODULE, _}, Lines} <- persistent_term:get()].
