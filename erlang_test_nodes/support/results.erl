%% A Common Test hook that adds a line for each case to the file that $RESULTS names. With RESUME=1, it also leaves out
%% the cases that have passed according to that file.
%%
%% A line has four fields with tabs between them: the target, the suite, GROUP/CASE and the result. The result is passed, failed,
%% skipped or partial. A partial case has passed, but has asked target:is_sanitized/0 in a build with the sanitizers.
-module(results).
-export([hooks/0, mark_partial/0, is_suite_partial/0]).
-export([init/2, post_all/3, post_groups/2, pre_init_per_testcase/4, post_end_per_testcase/5, on_tc_fail/4, on_tc_skip/4, terminate/1]).

hooks() -> [?MODULE || os:getenv("RESULTS", "") =/= ""].

%% Only a case's own process knows the case. A call from any other process or VM marks the whole suite.
mark_partial() ->
    case get(?MODULE) of
        undefined -> _ = file:write_file(suite_mark(), "");
        _ -> put(?MODULE, partial)
    end,
    ok.

is_suite_partial() -> filelib:is_file(suite_mark()).

suite_mark() -> filename:join(target:log_dir(), "partial").

%% ---- recording

init(_Id, _Options) -> {ok, []}.

pre_init_per_testcase(_Suite, _Case, Config, Results) ->
    put(?MODULE, passed),
    {Config, Results}.

post_end_per_testcase(Suite, Case, Config, Return, Results) ->
    Group = proplists:get_value(name, proplists:get_value(tc_group_properties, Config, []), ''),
    {Return, [{Suite, {Case, Group}, get(?MODULE)} || proplists:get_value(tc_status, Config) =:= ok] ++ Results}.

on_tc_fail(Suite, Case, _Reason, Results) -> [{Suite, with_group(Case), failed} | Results].

on_tc_skip(Suite, Case, _Reason, Results) ->
    case lists:member(element(1, with_group(Case)), [init_per_suite, end_per_suite, init_per_group, end_per_group]) of
        true -> Results;
        false -> [{Suite, with_group(Case), skipped} | Results]
    end.

with_group({Case, Group}) -> {Case, Group};
with_group(Case) -> {Case, ''}.

%% A case has several results if it fails in end_per_testcase, or if two outer groups share its group. The worst one counts.
terminate(Results) ->
    Passed = case is_suite_partial() of true -> partial; false -> passed end,
    Worst = fun(Suite, Case) ->
        hd([Result || Result <- [failed, skipped, partial], lists:member({Suite, Case, Result}, Results)] ++ [Passed])
    end,
    Lines = [[line(Suite, Case, Worst(Suite, Case)), $\n] || {Suite, Case} <- lists:usort([{S, C} || {S, C, _} <- Results])],
    ok = file:write_file(os:getenv("RESULTS"), Lines, [append]).

line(Suite, {Case, Group}, Result) ->
    unicode:characters_to_binary(io_lib:format("~s\t~s\t~ts/~ts\t~s", [target:kind(), Suite, Group, Case, Result])).

%% ---- resuming

post_groups(Suite, Groups) -> remaining(Groups, '', {Suite, Groups, earlier_lines()}).

post_all(Suite, All, Groups) when is_list(All) -> remaining(All, '', {Suite, Groups, earlier_lines()});
post_all(_Suite, Skip, _Groups) -> Skip.

earlier_lines() ->
    case os:getenv("RESUME") =:= "1" andalso file:read_file(os:getenv("RESULTS")) of
        {ok, Text} -> binary:split(Text, <<"\n">>, [global]);
        _ -> []
    end.

%% Common Test refuses an empty group, so such a group goes too, with each reference to it.
remaining(Entries, _Group, {_Suite, _Groups, []}) ->
    Entries;
remaining(Entries, Group, Context) ->
    lists:flatmap(fun(Entry) -> remaining_of(Entry, Group, Context) end, Entries).

remaining_of(Case, Group, {Suite, _Groups, Lines}) when is_atom(Case) ->
    [Case || not lists:member(line(Suite, {Case, Group}, passed), Lines)];
remaining_of(Reference, Group, {_Suite, Groups, _Lines} = Context) when element(1, Reference) =:= group ->
    Definitions = [Definition || Definition <- Groups, element(1, Definition) =:= element(2, Reference)],
    [Reference || remaining(Definitions, Group, Context) =/= []];
remaining_of({Name, Members}, Group, Context) ->
    remaining_of({Name, [], Members}, Group, Context);
remaining_of({Name, Properties, Members}, _Group, Context) ->
    [{Name, Properties, Left} || Left <- [remaining(Members, Name, Context)], Left =/= []].
