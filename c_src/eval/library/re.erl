%% Since OTP 28, Elixir compiles a regular expression literal to a call of this function.
-module(re).
-export([import/1]).
import(Pattern) -> Pattern.
