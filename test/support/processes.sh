# shellcheck shell=bash
# Finds and kills the processes of one test run. A runner exports a marker, NAME=VALUE, which even a daemon inherits.

# Prints the ids of the processes that have the marker, and of their descendants: marked_processes MARKER [PIDS]
# A descendant may lack the marker. nginx overwrites its environment, and a sandboxed worker gets none.
# PIDS count as marked. They are for a runner's subshells, in which /proc does not show the marker.
marked_processes() (
    unset "${1%%=*}" # the commands below are not a part of the run
    marked=$({ grep -lszxF "$1" /proc/[0-9]*/environ | cut -d / -f 3; echo "${2:-}"; } | xargs)
    [ -z "$marked" ] || cat /proc/[0-9]*/stat 2>/dev/null | awk -v marked=" $marked " '
        { sub(/\(.*\)/, "") } # the name may contain spaces
        $2 != "Z" { parents[$1] = $3 }
        END {
            for (pid in parents)
                for (ancestor = pid; ancestor in parents; ancestor = parents[ancestor])
                    if (index(marked, " " ancestor " ")) { print pid; break }
        }' | sort -n
)

# Prints those that still exist after five seconds, because a process needs a moment to exit: lasting_processes MARKER
lasting_processes() {
    local pid pids
    for _ in {1..50}; do
        pids=$(marked_processes "$1")
        [ -n "$pids" ] || return 0
        sleep 0.1
    done
    for pid in $pids; do
        printf '    %s %s\n' "$pid" "$(tr '\0' ' ' <"/proc/$pid/cmdline")"
    done
}

# /proc shows no environment while a process is inside execve. Such a process has memory, but no code address yet.
await_execs() {
    local files=(/proc/[0-9]*/stat)
    for _ in {1..100}; do
        mapfile -t files < <(cat "${files[@]}" | awk '{ sub(/\(.*\)/, "") } $22 > 0 && $25 == 0 { print "/proc/" $1 "/stat" }')
        [ ${#files[@]} -gt 0 ] || return 0
        sleep 0.05
    done
}

# A running process could start another one after the search. So all are suspended before any is killed: kill_processes MARKER [PIDS]
# shellcheck disable=SC2086
kill_processes() {
    local pids suspended=
    for _ in {1..50}; do
        pids=$(marked_processes "$@")
        [ "$pids" != "$suspended" ] || break
        kill -STOP $pids
        suspended=$pids
        await_execs
    done
    [ -z "$pids" ] || kill -KILL $pids
} 2>/dev/null
