%% A call socket, as the pool sees it.

%% `stuck' is an abandoned call that is about to cost its worker its slot.
-type socket_status() :: opening | open | {abandoned, SinceMs :: integer()} | stuck | {lost, ReplyTo :: reference()}.

-record(socket, {
    owner :: pid(),
    worker :: pos_integer(),
    class :: hermod_claims:class(),
    index :: non_neg_integer(),
    status = opening :: socket_status(),
    loan :: hermod_claims:loan() | undefined
}).
