%% The browser pages that stay open during all storms. Each daemon has two: one on its own
%% channels, and one on Hermod.Socket. Like phoenix.js, a page connects and joins again.
-module(storm_page).
-include("storm.hrl").
-export([open_all/1, connect/3, shown/1]).

-type cluster() :: storm_cluster:cluster().
-type role() :: storm_cluster:role().
-type page() :: {page | live_page, role()}.

-define(REJOIN_MS, 200).
-define(HEARTBEAT_MS, 10000).

-spec open_all(cluster()) -> ok.
open_all(Cluster) ->
    ets:new(?MODULE, [named_table, public, {heir, given:idle(), none}]),
    [storm_app:keep_running(fun() -> open(Cluster, {Kind, Role}, Topics) end)
     || Role <- ?TARGETS, {Kind, Topics} <- [{page, [?ROOM, ?NEWS]}, {live_page, [?LIVE]}]],
    ok.

-spec connect(cluster(), page(), User :: binary()) -> pid().
connect(Cluster, {Kind, Role}, User) ->
    Port = storm_cluster:port_of(Cluster, channels, Role),
    Path = maps:get(Kind, #{page => "/socket", live_page => "/live"}),
    Url = lists:concat(["ws://127.0.0.1:", Port, Path]),
    {ok, Browser} = browser:connect(Url, #{params => #{<<"user">> => User}}),
    Browser.

%% The presences that this daemon's page shows.
-spec shown(role()) -> [storm_app:presence()] | no_list.
shown(Role) -> ets:lookup_element(?MODULE, {page, Role}, 2).

-spec open(cluster(), page(), [binary()]) -> true.
open(Cluster, Page, Topics) ->
    Browser = connect(Cluster, Page, storm_app:key(tuple_to_list(Page))),
    [self() ! {join, Topic} || Topic <- Topics],
    timer:send_interval(?HEARTBEAT_MS, heartbeat),
    show(Page, Browser, no_list).

-spec show(page(), pid(), [storm_app:presence()] | no_list) -> true.
show(Page, Browser, Shown) ->
    ets:insert(?MODULE, {Page, Shown}),
    receive
        {browser, Browser, closed, _} -> ets:insert(?MODULE, {Page, no_list});
        Message -> show(Page, Browser, handle(Message, Page, Browser, Shown))
    end.

-spec handle(term(), page(), pid(), Shown) -> Shown when Shown :: [storm_app:presence()] | no_list.
handle({join, Topic}, Page, Browser, Shown) ->
    {Status, _} = browser:join(Browser, Topic, #{name => storm_app:key(tuple_to_list(Page))}),
    [erlang:send_after(?REJOIN_MS, self(), {join, Topic}) || Status =:= error],
    Shown;
%% phoenix.js leaves it to the page to join again after phx_close.
handle({browser, _, Topic, End, _}, _, _, Shown) when End =:= <<"phx_error">>; End =:= <<"phx_close">> ->
    self() ! {join, Topic},
    case Topic of
        ?ROOM -> no_list;
        _ -> Shown
    end;
handle({browser, _, ?ROOM, <<"presence_state">>, Presences}, _, _, _) ->
    storm_app:refs(Presences);
handle({browser, _, ?ROOM, <<"presence_diff">>, Diff}, _, _, Shown) when is_list(Shown) ->
    storm_app:apply_diff(Shown, maps:get(<<"joins">>, Diff), maps:get(<<"leaves">>, Diff));
handle({browser, _, _, <<"probe">>, #{<<"text">> := Text}}, Page, _, Shown) ->
    storm_app:report_probe(Text, Page),
    Shown;
handle(heartbeat, _, Browser, Shown) ->
    browser:heartbeat(Browser),
    Shown;
handle(_, _, _, Shown) ->
    Shown.
