%% @private
%% Keeps a worker independent of the VM's name.
%%
%% In the external format, each pid, port and reference contains the name and the creation of its
%% node. Both change when distribution starts or stops. A worker keeps knowing the VM by its first
%% name, its "home", so the terms that it has stored stay valid. While the VM has another name, this
%% module translates in both directions. The name can change between any two steps.
-module(hermod_home).
-export([current/0, is_current/1, encode/2, encode_pid/2, has_names/1, decode/3, key/1]).
-export_type([home/0]).

-include("../../hermod_dist.hrl").

-type home() :: {Name :: binary(), node(), Creation :: non_neg_integer()}.
-type id() :: pid() | port() | reference().
%% The bytes of an id: before its node, between its node and its creation, and after its creation.
-type parts() :: {binary(), binary(), binary()}.

-spec current() -> home().
current() ->
    Node = node(),
    Home = {atom_to_binary(Node), Node, erlang:system_info(creation)},
    case node() of
        Node -> Home;
        _ -> current()
    end.

-spec is_current(home()) -> boolean().
is_current({_, Node, Creation}) ->
    Node =:= node() andalso Creation =:= erlang:system_info(creation).

%% ---- to the worker

-spec encode(term(), home()) -> [binary()].
encode(Term, Home) ->
    case is_current(Home) of
        true -> encode_at_home(Term, Home);
        false -> encode_away(Term, Home)
    end.

-spec encode_at_home(term(), home()) -> [binary()].
encode_at_home(Term, Home) ->
    Encoded = hermod_terms:encode(Term),
    case is_current(Home) of
        true -> Encoded;
        false -> encode(Term, Home)
    end.

-spec encode_away(term(), home()) -> [binary()].
encode_away(Term, Home) ->
    case has_names(Term) of
        true ->
            Translated = hermod_terms:map_ids(fun(Id) -> id_to_worker(Id, Home) end, Term),
            hermod_terms:encode(Translated);
        false ->
            hermod_terms:encode(Term)
    end.

%% Encodes a pid, without the version byte. The cost is the same under any name.
-spec encode_pid(pid(), home()) -> binary().
encode_pid(Pid, Home) when node(Pid) =/= node() ->
    <<?VERSION, Bytes/binary>> = iolist_to_binary(encode(Pid, Home)),
    Bytes;
encode_pid(Pid, {Name, _, Creation}) ->
    Bytes = term_to_binary(Pid),
    Skipped = byte_size(Bytes) - 12,
    <<_:Skipped/binary, Number:32, Serial:32, _:32>> = Bytes,
    <<?NEW_PID_EXT, ?SMALL_ATOM_UTF8_EXT, (byte_size(Name)), Name/binary,
      Number:32, Serial:32, Creation:32>>.

%% Returns false if the term's encoding is the same under any name.
-spec has_names(term()) -> boolean().
has_names(Term) ->
    hermod_terms:any_id(fun(Id) -> node(Id) =/= ?HANDLE_NODE end, Term).

-spec id_to_worker(id(), home()) -> id().
id_to_worker(Id, _) when node(Id) =:= ?HANDLE_NODE ->
    Id;
id_to_worker(Id, Home) ->
    case local_parts(Id) of
        {ok, Parts} -> join(Parts, Home);
        error -> Id
    end.

%% ---- from the worker

%% Like binary_to_term/2. Only hermod_guard may call this, after its checks.
-spec decode(binary(), [safe], home()) -> term().
decode(Bytes, Options, Home) ->
    WasCurrent = is_current(Home),
    Term = binary_to_term(Bytes, Options),
    case WasCurrent andalso is_current(Home) of
        true -> Term;
        false -> hermod_terms:map_ids(fun(Id) -> id_to_vm(Id, Home) end, Term)
    end.

-spec id_to_vm(id(), home()) -> id().
id_to_vm(Id, {_, Node, Creation}) when node(Id) =:= Node ->
    case split(Id) of
        {Parts, Creation} -> local_id(Parts);
        _ -> Id
    end;
id_to_vm(Id, _) ->
    Id.

%% ---- ids

%% Returns bytes that identify the id under any name of the VM. They keep no resource alive.
-spec key(id()) -> binary().
key(Id) ->
    case local_parts(Id) of
        {ok, Parts} -> list_to_binary(tuple_to_list(Parts));
        error -> term_to_binary(Id)
    end.

-spec local_parts(id()) -> {ok, parts()} | error.
local_parts(Id) ->
    {_, Node, Creation} = Current = current(),
    {Parts, IdCreation} = split(Id),
    IsLocal = node(Id) =:= Node andalso IdCreation =:= Creation,
    case is_current(Current) of
        true when IsLocal -> {ok, Parts};
        true -> error;
        false -> local_parts(Id)
    end.

-spec local_id(parts()) -> id().
local_id(Parts) ->
    Current = current(),
    Id = join(Parts, Current),
    case is_current(Current) of
        true -> Id;
        false -> local_id(Parts)
    end.

-spec split(id()) -> {parts(), Creation :: non_neg_integer()}.
split(Id) ->
    case term_to_binary(Id) of
        <<?VERSION, ?NEWER_REFERENCE_EXT, Count:16, Rest/binary>> ->
            <<Creation:32, Numbers/binary>> = skip_atom(Rest),
            {{<<?NEWER_REFERENCE_EXT, Count:16>>, <<>>, Numbers}, Creation};
        <<?VERSION, Tag, Rest/binary>> ->
            Tail = skip_atom(Rest),
            <<Numbers:(byte_size(Tail) - 4)/binary, Creation:32>> = Tail,
            {{<<Tag>>, Numbers, <<>>}, Creation}
    end.

-spec skip_atom(binary()) -> binary().
skip_atom(<<?SMALL_ATOM_UTF8_EXT, Size, _:Size/binary, Rest/binary>>) -> Rest;
skip_atom(<<?ATOM_UTF8_EXT, Size:16, _:Size/binary, Rest/binary>>) -> Rest;
skip_atom(<<?ATOM_EXT, Size:16, _:Size/binary, Rest/binary>>) -> Rest.

-spec join(parts(), home()) -> id().
join({Head, Middle, Tail}, {Name, _, Creation}) ->
    binary_to_term(<<?VERSION, Head/binary, ?ATOM_UTF8_EXT, (byte_size(Name)):16, Name/binary,
                     Middle/binary, Creation:32, Tail/binary>>).
