# shellcheck shell=bash
# What the runners of tests on a BEAM share. They source this file before they change HOME or the current folder.

PATH=$("${BASH_SOURCE[0]%/*}/beam-path")

# Schedulers that spin while they wait would take the processors from the tests beside them.
unset ERL_LIBS ERL_FLAGS ERL_ZFLAGS ERL_EPMD_ADDRESS XDG_CONFIG_HOME HERMOD_COOKIE
export ERL_AFLAGS='+sbwt none +sbwtdcpu none +sbwtdio none'

# Starts a private epmd, and sets ERL_EPMD_PORT and epmd_pid: start_epmd LOG
#
# The 49 ports after epmd's belong to the caller too (target:free_port/0). The kernel assigns no port this
# low by itself. An answer on the port would prove nothing, since it may come from the epmd of another run.
start_epmd() {
    local listeners
    for _ in $(seq 50); do
        export ERL_EPMD_PORT=$((10000 + RANDOM % 200 * 50))
        epmd -port "$ERL_EPMD_PORT" >"$1" 2>&1 &
        epmd_pid=$!
        disown
        while kill -0 "$epmd_pid" 2>/dev/null; do
            listeners=$(ss -Hltnp "sport = :$ERL_EPMD_PORT") || return 1
            [[ $listeners != *"pid=$epmd_pid,"* ]] || return 0
            sleep 0.01
        done
    done
    echo "epmd does not start: $(cat "$1")" >&2
    return 1
}
