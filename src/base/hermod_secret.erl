%% @private
%% Hides a term from the log. A crash report prints states, messages and the arguments in stack
%% traces, but not what a fun has captured. Equal terms stay equal.
%%
%% Keep this module as it is: after an upgrade that changes it, the earlier funs raise `badfun'.
-module(hermod_secret).
-export([hide/1, reveal/1]).
-export_type([secret/1]).

-type secret(Term) :: fun(() -> Term).

-spec hide(Term) -> secret(Term).
hide(Term) -> fun() -> Term end.

-spec reveal(secret(Term)) -> Term.
reveal(Secret) -> Secret().
