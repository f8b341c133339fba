%% @private
%% The address at which a worker listens, and its cookie.
-module(hermod_listener).
-export([new/2, address/1, reveal/1]).
-export_type([listener/0]).

%% The array keeps the cookie out of crash reports; a fun would not survive a code upgrade.
-opaque listener() :: {Address :: string(), Cookie :: atomics:atomics_ref()}.

-spec new(Address :: string(), Cookie :: string()) -> listener().
new(Address, Cookie) ->
    Array = atomics:new(length(Cookie), []),
    Put = fun({Index, Byte}) -> atomics:put(Array, Index, Byte) end,
    lists:foreach(Put, lists:enumerate(Cookie)),
    {Address, Array}.

-spec address(listener()) -> string().
address({Address, _}) -> Address.

-spec reveal(listener()) -> {Address :: string(), Cookie :: binary()}.
reveal({Address, Array}) ->
    #{size := Size} = atomics:info(Array),
    {Address, << <<(atomics:get(Array, Index))>> || Index <- lists:seq(1, Size) >>}.
