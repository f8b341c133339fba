%% @private
%% What differs between the two kinds of worker: a Hermod node with the application's functions
%% (hermod_node_protocol), and hermod-nif with a NIF library (hermod_nif_protocol).
%%
%% The callbacks with a state run in the connection's process, which carries out the commands that they return.
-module(hermod_protocol).
-export([of_options/1]).
-export_type([command/0, loaded/0]).

-type command() ::
    {frame, iodata()}                  % send this to the worker
  | {give, term()}                     % a sandboxed worker may use the pids and references in this term
  | {server, atom(), Proxy :: pid()}
  | {has_proxies, boolean()}
  | {sweep_soon, [reference()]}        % the connection no longer holds these handles itself
  | {warn, io:format(), [term()]}
  | alive                              % the answer to the message `ping'
  | protocol_error.

%% The module of a NIF library, and its functions.
-type loaded() :: {module(), #{{atom(), arity()} => hermod_claims:class()}} | none.

%% Returns the worker's node name. The socket has {packet, 2}. Any error means that the handshake has failed.
-callback handshake(gen_tcp:socket(), Cookie :: binary(), hermod_home:home(), timeout()) -> binary().
%% The commands begin the set-up.
-callback init(Peer :: node(), hermod_home:home(), hermod_pool:context()) ->
          {[command()], State :: term()}.
-callback setup_result(hermod_guard:payload()) -> {ok, loaded()} | {error, hermod_worker:why()}.
-callback close(State :: term()) -> ok.

%% These two run in the caller.
-callback before_call(hermod_children:child(), hermod_claims:loan(), hermod_deadline:deadline()) ->
          ok.
-callback request(Id :: pos_integer(), Caller :: pid(), Encoded :: iodata(), hermod_home:home()) ->
          iodata().

%% These two translate the pids in a call's arguments and in its result.
-callback encode(term(), State :: term()) -> iodata().
-callback localize(hermod_guard:signal(), State) -> {hermod_guard:payload(), {[command()], State}}.

%% Returns the processes whose mailboxes may get the signal's payload, and what to do while one of them is full.
-callback receivers(hermod_guard:signal(), State :: term()) ->
          {[hermod_credit:receiver()], hermod_flow:when_full()}.
-callback signal(hermod_guard:signal(), HasCapacity :: boolean(), State) -> {[command()], State}.
%% Handles any other message to the connection.
-callback info(term(), State) -> {[command()], State}.

%% Tells the worker that no process holds these handles. Each number is followed by its count of exports.
-callback release_frame(Numbers :: binary(), hermod_home:home()) -> iodata().
-callback take_back_frame(CallId :: pos_integer(), Kept :: non_neg_integer(), hermod_home:home()) ->
          iodata().
%% Allows the worker to send up to this byte offset of the connection.
-callback credit_frame(Offset :: non_neg_integer()) -> iodata().

-spec of_options(hermod_options:options()) -> module().
of_options(#{nif := undefined}) -> hermod_node_protocol;
of_options(_) -> hermod_nif_protocol.
