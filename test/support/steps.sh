# shellcheck shell=bash
# Runs the steps of .ci/run and of packaging/release-check, and sums them up. Source this file in the top folder of the tree.
#
# Each step has a log in the folder $logs. If the caller has not set that variable, the folder is a temporary one.
# No process of a step outlives the caller, even if the caller is killed.
set -uo pipefail
exec </dev/null

step_limit=${STEP_LIMIT:-4800} # catches hangs; a low-priority step can take as long as the suites
# These variables would narrow or change what a step tests.
unset S T E F PART PAGES DEBIAN TARGET OTP LONG ALL_ROWS TLS WITHOUT RESULTS RESUME HERMOD "${!TEST_@}" "${!FAULT_@}"
unset VARIANT PORTABLE CC CFLAGS ASAN_OPTIONS UBSAN_OPTIONS
MAKEFLAGS=-j$(nproc)
export MAKEFLAGS WERROR=1
# shellcheck source=test/support/beam.sh
. test/support/beam.sh # idle schedulers must not spin
# shellcheck source=test/support/processes.sh
. test/support/processes.sh

scratch=$(mktemp -d)
logs=${logs:-$scratch}

# Every process of this run inherits this marker, even a daemon that has left the session and the process group.
mark=HERMOD_CI_RUN=$$.$RANDOM$RANDOM

# SIGKILL runs no trap, so this process cleans up then. No further step starts once the scratch folder is gone.
# shellcheck disable=SC2016
setsid bash -c '. test/support/processes.sh; tail --pid "$1" -f /dev/null; rm -rf "$2"; kill_processes "$3"' \
    bash $$ "$scratch" "$mark" >/dev/null 2>&1 &
cleaner=$!
disown
export "${mark?}"

finish() {
    local code=$? pids
    trap '' INT TERM HUP
    pids=$(jobs -p)
    disown -a # bash would report each killed job
    kill_processes "$mark" "$pids"
    rm -rf "$scratch"
    kill -KILL -- "-$cleaner"
    exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# Linux may share the processors among sessions first, and among their processes second (autogroup in sched(7)).
# Every program that a BEAM starts has its own session. All steps together would get only as much as one of these.
launcher=(setsid --wait)

# Gives the later steps of this shell only the processor time that the others leave.
lower_priority() {
    # shellcheck disable=SC2016
    launcher+=(sh -c '{ echo 10 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 10 "$@"' sh)
}

# Prints the log of a step that passed, without the compiler calls and the subtotal of `make test`.
digest() { grep -Ev '^  (CC|LINK) |^make(\[|:)|^[0-9]+ passed, 0 failed$|^$' "$1"; }

# Runs a command, and then prints the digest of its output and its time: step NAME COMMAND...
# Exit status 77 means that this machine cannot run the step, and the last line of its output says why.
# A step that has already passed according to $logs does not run again.
step() {
    local name=$1 log=$logs/$1 status started=$SECONDS
    shift
    [ -d "$scratch" ] || exit 1
    [ ! -e "$log.passed" ] || { echo "==== $name has passed before"; return; }
    rm -f "$log".{failed,skipped}
    # Run the command in the background and wait for it, so that the caller handles a signal at once.
    "${launcher[@]}" timeout -k 30 "$step_limit" "$@" >"$log" 2>&1 &
    wait $!
    status=$?
    [ -d "$scratch" ] || exit 1
    {
        printf '==== %s: %s\n' "$name" "$*"
        case $status in
        0) digest "$log"; touch "$log.passed" ;;
        77) tail -n 1 "$log" >"$log.skipped" ;;
        *)
            { [ $status -eq 124 ] && echo "ended after $step_limit s" || echo "ended with status $status"; } >>"$log"
            touch "$log.failed"
            ;;
        esac
        printf '==== %s took %d s%s\n' "$name" $((SECONDS - started)) "$([ $status -eq 0 ] || echo " and ended with status $status")"
    } >"$log.told"
    cat "$log.told"
    return $status
}

# Records a failure that belongs to no step: record_failure NAME TEXT
record_failure() {
    printf '%s\nended with status 1\n' "$2" >"$logs/$1"
    touch "$logs/$1.failed"
}

# Runs shell functions of steps at the same time. One that is killed has left out its later steps, so that is a failure.
side_by_side() {
    local job
    for job; do
        { "$job"; touch "$scratch/$job.ended"; } &
    done
    wait
    for job; do
        [ -e "$scratch/$job.ended" ] || record_failure "$job" "the job $job was killed before its last step"
    done
}

# Prints the steps that have a result: steps_that failed, or steps_that skipped
steps_that() { find "$logs" -maxdepth 1 -name "*.$1" -printf '%f\n' | sed 's/\.[a-z]*$//' | sort; }

# Prints the whole output of each failed step, and a short list of the failed cases. Fails if a step has failed or has left a process behind.
sum_up() {
    local name left failed=()
    left=$(lasting_processes "$mark")
    [ -z "$left" ] || record_failure processes-left-behind "$left"
    for name in $(steps_that failed); do
        printf '\n==== what failed: %s\n' "$name"
        cat "$logs/$name"
        failed+=("title=$name" "$logs/$name")
    done
    if [ ${#failed[@]} -ne 0 ]; then
        printf '\n==== failed cases\n'
        erlang_test_nodes/failures "${failed[@]}"
        return 1
    fi
    for name in $(steps_that skipped); do
        printf '==== NOT RUN HERE: %s: %s\n' "$name" "$(cat "$logs/$name.skipped")"
    done
    test/totals "$logs"/*.told
}
