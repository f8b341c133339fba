%% @private
%% The handles that a server holds for its calling node. That node treats the server like a worker,
%% so the wire form is that of hermod_handles. Exports are counted, because a release and a new
%% export of the same object may cross.
-module(hermod_cluster_exports).
-export([new/1, to_wire/2, from_wire/2, release/2, note_closed/2, is_empty/1, has_usable/2]).
-export_type([exports/0]).

-include("../native/hermod_dist.hrl").

%% The rows are {Number, Handle, Count} and {Handle, Number, open | closed}.
-opaque exports() :: {Child :: pos_integer(), ets:table()}.

%% Only the calling process can change the exports, and they end with it.
-spec new(Child :: pos_integer()) -> exports().
new(Child) -> {Child, ets:new(?MODULE, [])}.

-spec to_wire(term(), exports()) -> term().
to_wire(Term, {Child, Table}) ->
    map_references(fun(Reference) ->
        case hermod_handles:to_wire(Reference, Child) of
            {_, []} -> Reference;
            _ -> export(Reference, Table)
        end
    end, Term).

-spec export(hermod:handle(), ets:table()) -> reference().
export(Handle, Table) ->
    _ = ets:insert_new(Table, {Handle, erlang:unique_integer([positive, monotonic]), open}),
    Number = ets:lookup_element(Table, Handle, 2),
    _ = ets:update_counter(Table, Number, {3, 1}, {Number, Handle, 0}),
    binary_to_term(<<?VERSION, ?HANDLE_REF(1, Number)>>).

%% An unknown number must not reach a worker, where it would mean another object.
-spec from_wire(term(), exports()) -> term().
from_wire(Term, {_, Table}) ->
    map_references(fun
        (Wire) when node(Wire) =:= ?HANDLE_NODE ->
            <<_:32, Number:64>> = hermod_weak:new(Wire),
            case ets:lookup(Table, Number) of
                [{_, Handle, _}] -> Handle;
                [] -> make_ref()
            end;
        (Reference) ->
            Reference
    end, Term).

%% Returns the handles that are no longer held.
-spec release(hermod_handles:exports(), exports()) -> [hermod:handle()].
release(Released, {_, Table}) ->
    lists:flatmap(fun({Number, Count}) ->
        case ets:lookup(Table, Number) of
            [{_, Handle, Total}] when Total > Count ->
                ets:insert(Table, {Number, Handle, Total - Count}),
                [];
            [{_, Handle, _}] ->
                ets:delete(Table, Number),
                ets:delete(Table, Handle),
                [Handle];
            [] ->
                []
        end
    end, Released).

-spec is_empty(exports()) -> boolean().
is_empty({_, Table}) -> ets:info(Table, size) =:= 0.

-spec note_closed(reference(), exports()) -> boolean().
note_closed(Handle, {_, Table}) -> ets:update_element(Table, Handle, {3, closed}).

%% Returns whether any handle is neither closed nor stale.
-spec has_usable(hermod_bindings:bindings(), exports()) -> boolean().
has_usable(Bindings, {Child, Table}) ->
    IsUsable = fun([Handle]) ->
        {_, [Worker]} = hermod_handles:to_wire(Handle, Child),
        hermod_bindings:is_running(Worker, Bindings)
    end,
    any_match(IsUsable, ets:match(Table, {'$1', '_', open}, 1)).

-spec any_match(fun((list()) -> boolean()), {[list()], term()} | '$end_of_table') -> boolean().
any_match(Test, {Rows, More}) -> lists:any(Test, Rows) orelse any_match(Test, ets:match(More));
any_match(_, '$end_of_table') -> false.

-spec map_references(fun((reference()) -> reference()), term()) -> term().
map_references(Replace, Term) ->
    Step = fun(Reference, none) -> {Replace(Reference), none} end,
    case hermod_terms:has_ids(Term) of
        true -> element(1, hermod_terms:mapfold_references(Step, none, Term));
        false -> Term
    end.
