%% @private
%% Decides where a pool's next worker comes from: a new process, or with `fork: true' a fork of the template.
%% handle/2 is a pure function, and the pool carries out its effects.
-module(hermod_origin).
-export([new/1, handle/2]).
-export_type([origin/0, event/0, effect/0]).

-type worker() :: pos_integer().
-type event() ::
    {wanted, worker()}                       % this worker waits to be launched
  | {started, Template :: worker()}          % the answer to the effect `start_template'
  | {frozen, worker(), Template :: term(), hermod_setup:progress()}
  | {cannot_fork | exited, worker()}
  | outdated.                                % the library or its set-up has changed
-type effect() :: start_template | {kill, worker()} | {launch, worker(), new | {Template :: term(), hermod_setup:progress()}}.

-opaque origin() ::
    never
  | no_template
  | cannot_fork
  | {starting, worker() | undefined, Waiting :: [worker()]}
  | {frozen, worker(), {Template :: term(), hermod_setup:progress()}}.

-spec new(hermod_options:options()) -> origin().
new(#{fork := true}) -> no_template;
new(_) -> never.

-spec handle(event(), origin()) -> {origin(), [effect()]}.
handle({wanted, Worker}, no_template) -> {{starting, undefined, [Worker]}, [start_template]};
handle({wanted, Worker}, {starting, Number, Waiting}) -> {{starting, Number, Waiting ++ [Worker]}, []};
handle({wanted, Worker}, {frozen, _, From} = Origin) -> {Origin, launch([Worker], From)};
handle({wanted, Worker}, Origin) -> {Origin, launch([Worker], new)};
handle({started, Number}, {starting, _, Waiting}) -> {{starting, Number, Waiting}, []};
handle({frozen, Number, Template, Progress}, {starting, Number, Waiting}) ->
    {{frozen, Number, {Template, Progress}}, launch(Waiting, {Template, Progress})};
handle({cannot_fork, Number}, {starting, Number, Waiting}) -> {cannot_fork, [{kill, Number} | launch(Waiting, new)]};
%% If the template fails to start, so will the waiting workers, and their callers learn why.
handle({exited, Number}, {starting, Number, Waiting}) -> {no_template, launch(Waiting, new)};
handle({exited, Number}, {frozen, Number, _}) -> {no_template, []};
handle(outdated, {starting, Number, Waiting}) -> {{starting, undefined, Waiting}, [{kill, Number}, start_template]};
handle(outdated, {frozen, Number, _}) -> {no_template, [{kill, Number}]};
handle(outdated, cannot_fork) -> {no_template, []};
handle(_, Origin) -> {Origin, []}.

launch(Workers, From) -> [{launch, Worker, From} || Worker <- Workers].
