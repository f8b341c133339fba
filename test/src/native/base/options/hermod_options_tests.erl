%% The manual and the type hermod:option() have to agree with the table in hermod_options.
-module(hermod_options_tests).
-include_lib("eunit/include/eunit.hrl").

the_manual_has_each_option_test() ->
    ?assertEqual(hermod_options:keys(), keys(option_rows())).

the_manual_says_which_options_nifs_lack_test() ->
    Lacking = [Key || Key <- hermod_options:keys(), not hermod_options:is_nif_option(Key)],
    ?assertEqual(Lacking, keys(rows("## Only for your own code", "\n#"))).

%% The table has `undefined' where another module computes the default.
the_manual_has_each_default_test() ->
    [?assertEqual({Key, hermod_options:default(Key)}, {Key, value(Text)})
     || {Key, Text} <- option_rows(), hermod_options:default(Key) =/= undefined].

the_manual_has_the_defaults_of_a_sandbox_test() ->
    Documented = [{Key, value(Text)} || {Key, Text} <- rows("### Options of a sandbox", "\n#")],
    ?assertEqual(hermod_sandbox_options:read(true, hermod), maps:from_list(Documented)).

%% With `sidecar' or `node', the child has no workers.
the_type_has_each_option_test() ->
    {ok, Forms} = epp:parse_file(in_tree("src/hermod.erl"), []),
    [Union] = [Type || {attribute, _, type, {option, Type, []}} <- Forms],
    ?assertEqual(lists:sort([node, sidecar | hermod_options:keys()]), lists:sort(tags(Union))).

tags({type, _, union, Types}) -> lists:flatmap(fun tags/1, Types);
tags({type, _, tuple, [Tag, _]}) -> tags(Tag);
tags({atom, _, Tag}) -> [Tag].

%% Common Test runs in its log folder, and rebar3 at the top of the tree.
in_tree(Path) -> filename:join(os:getenv("TEST_ROOT", "."), Path).

keys(Rows) -> lists:sort([Key || {Key, _} <- Rows]).

option_rows() -> rows("## Calls and workers", "### Options of a sandbox").

%% Returns each option between two texts of the page, with its default up to the first comma.
rows(From, To) ->
    {ok, Page} = file:read_file(in_tree("docs/reference/worker-options.md")),
    [_, Rest] = string:split(Page, From),
    [Section, _] = string:split(Rest, To),
    Options = [global, multiline, {capture, all_but_first, list}],
    {match, Rows} = re:run(Section, "^\\| `(\\w+)` \\| ([^|,]+)", Options),
    [{list_to_atom(Key), Default} || [Key, Default] <- Rows].

value(Text) ->
    Bare = re:replace(Text, "[`: ]", "", [global, {return, list}]),
    case string:to_integer(Bare) of
        {Number, ""} -> Number;
        {Number, "MiB"} -> Number bsl 20;
        _ when Bare =:= "[]" -> [];
        _ -> list_to_atom(Bare)
    end.
