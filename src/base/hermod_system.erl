%% @private
%% The parts of running a worker that depend on the operating system.
-module(hermod_system).
-export([is_supported/0, program/0, nif_program/0, watchdog/0, new_secret/0, new_address/0, socket_address/1, forget_address/1, resident_bytes/1]).
-export([supports_nifs/0, os_text/1, file_bytes/1, max_pollers/0, load_modules/0]).
-export([check_program/0, build_failure/0]).

-spec program() -> file:filename().
program() ->
    filename:join(code:priv_dir(hermod), "hermod").

%% Returns the error for a child that cannot start because program/0 is missing.
-spec check_program() -> ok | {error, {no_program, file:filename(), Advice :: string()}}.
check_program() ->
    case filelib:is_regular(program()) of
        true -> ok;
        false -> {error, {no_program, program(), advice(build_failure())}}
    end.

advice({ok, Text}) -> lists:flatten(io_lib:format("~ts", [Text]));
advice(none) -> "compile the dependency hermod again, with HERMOD_PROGRAMS=all".

%% Returns the explanation of scripts/get-program, if that could not build program/0.
-spec build_failure() -> {ok, binary()} | none.
build_failure() ->
    case filelib:is_regular(program()) orelse file:read_file(program() ++ ".missing") of
        {ok, Text} -> {ok, Text};
        _ -> none
    end.

-spec nif_program() -> file:filename().
nif_program() ->
    filename:join(code:priv_dir(hermod), "hermod-nif").

-spec watchdog() -> file:filename().
watchdog() ->
    filename:join(code:priv_dir(hermod), "hermod-watchdog").

%% Returns 128 random bits in hexadecimal. crypto is itself a NIF library, and may not be loaded yet while a release boots.
-spec new_secret() -> string().
new_secret() ->
    Bytes = case erlang:module_loaded(crypto) orelse code:get_mode() =:= interactive of
        true -> crypto:strong_rand_bytes(16);
        false -> system_random(16)
    end,
    binary_to_list(binary:encode_hex(Bytes)).

system_random(Size) ->
    {ok, File} = file:open("/dev/urandom", [read, raw, binary]),
    {ok, <<Bytes:Size/binary>>} = file:read(File, Size),
    ok = file:close(File),
    Bytes.

%% Linux is always supported, so a missing executable is an error there. Other systems may have no executable; scripts/get-program has reported that.
-spec is_supported() -> boolean().
is_supported() ->
    os:type() =:= {unix, linux} orelse filelib:is_regular(program()).

-spec supports_nifs() -> boolean().
supports_nifs() ->
    os:type() =:= {unix, linux} orelse lists:all(fun filelib:is_regular/1, [nif_program(), watchdog()]).

%% Returns an address for a new worker to listen on, as it appears after "unix:" in --listen. On Linux it is an abstract name (unix(7)),
%% which leaves nothing behind. Elsewhere it is a file in $TMPDIR, a folder that only this user can read.
-spec new_address() -> string().
new_address() ->
    Name = "hermod-" ++ new_secret(),
    case os:type() of
        {unix, linux} -> "@" ++ Name;
        _ -> filename:join(os:getenv("TMPDIR", "/tmp"), Name)
    end.

%% Converts such an address to the form that gen_tcp takes.
-spec socket_address(string()) -> {local, string()}.
socket_address("@" ++ Name) -> {local, [0 | Name]};
socket_address(File) -> {local, File}.

%% Deletes the address's socket file, if it has one. Call this when no further connection is expected.
-spec forget_address(string()) -> ok.
forget_address("/" ++ _ = File) ->
    _ = file:delete(File),
    ok;
forget_address(_) -> ok.

%% Returns the resident memory of an OS process. Returns 0 if the process is gone, or if the VM has no free file descriptor to ask with.
-spec resident_bytes(non_neg_integer()) -> non_neg_integer().
resident_bytes(OsPid) ->
    case os:type() of
        {unix, linux} -> lists:sum(hermod_cgroup:status(OsPid, ["VmRSS:"]));
        _ -> try 1024 * list_to_integer(string:trim(os:cmd("ps -o rss= -p " ++ integer_to_list(OsPid)))) catch error:_ -> 0 end
    end.

%% Converts a file name or an argument to the form in which the VM passes it to the system. Without a UTF-8 locale, the VM treats each list element as a byte.
-spec os_text(unicode:chardata()) -> string().
os_text(Text) ->
    Characters = unicode:characters_to_list(Text),
    case file:native_name_encoding() =:= latin1 andalso (is_binary(Text) orelse lists:any(fun(C) -> C > 255 end, Characters)) of
        true -> binary_to_list(unicode:characters_to_binary(Text));
        false -> Characters
    end.

%% Returns the bytes that the system gets for a result of os_text/1.
-spec file_bytes(string()) -> binary().
file_bytes(Name) ->
    unicode:characters_to_binary(Name, unicode, file:native_name_encoding()).

%% Returns how many calls may poll at a time. Each needs two processors, and polling would use up a CPU quota.
-spec max_pollers() -> non_neg_integer().
max_pollers() ->
    Processors = case erlang:system_info(logical_processors_available) of
        unknown -> erlang:system_info(schedulers_online);
        Count -> Count
    end,
    case erlang:system_info(cpu_quota) of
        Quota when is_integer(Quota), Quota < Processors -> 0; % OTP 29 may report all processors as a quota
        _ -> Processors div 2
    end.

%% Loads Hermod's Erlang modules in advance, and those of OTP that handle a worker's exit. Loading
%% takes a file descriptor, and the VM may have none left when a worker exits.
-spec load_modules() -> ok.
load_modules() ->
    load_modules(code:get_mode()).

%% The boot script loads all modules before it runs any on_load function.
load_modules(embedded) ->
    ok;
load_modules(interactive) ->
    Files = filelib:wildcard("hermod*.beam", filename:join(code:lib_dir(hermod), "ebin")),
    Own = [list_to_atom(filename:rootname(File)) || File <- Files],
    Otp = [gb_trees, io_lib, io_lib_format, io_lib_pretty, queue, re, sys, timer],
    _ = code:ensure_modules_loaded(Own ++ Otp),
    ok.
