%% The time comes from this node's clock. The calling node builds the date struct.
-module('Elixir.Date').
-export([utc_today/0]).
utc_today() -> 'Elixir.DateTime':to_date('Elixir.DateTime':utc_now()).
