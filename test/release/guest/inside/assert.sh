# Assertions for the cases, which run in the guest under `set -e'.
# shellcheck shell=bash

fail() {
    echo "$*"
    exit 1
}

equals() { [ "$1" = "$2" ] || fail "expected '$2', got '$1'"; }
contains() { [[ $1 == *"$2"* ]] || fail "expected '$2' in: $1"; }
lacks() { [[ $1 != *"$2"* ]] || fail "did not expect '$2' in: $1"; }

eventually() {
    local deadline=$((SECONDS + 900))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || fail "this has not become true: $*"
        sleep 2
    done
}
