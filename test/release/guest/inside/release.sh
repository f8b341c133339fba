# The cases for the release. They run in the guest, in the folder that stage-release has made.
# Each starts the release with a configuration, and with calls of app/lib/my_app/checks.ex.
# shellcheck shell=bash

cases=(sandbox_in_docker forks_in_strict_docker sandbox_in_unit forks_in_unit filter_is_named leak_in_docker leak_with_swap)
if [ "${part:?}" = release ]; then
    cases+=(pids_run_out leak_is_logged leak_with_memory_high fixed_limit_counts_swap)
    files=landlock cgroups=cgroup2fs
else
    files=watchdog cgroups=tmpfs
fi

set_up() {
    equals "$(stat -fc %T /sys/fs/cgroup)" $cgroups
    docker load -i my_app.tar
    rm -rf /opt/my_app
    mv my_app /opt
}

# Prints the release's variables: variables ROOT CONFIGURATION CHECKS. Loading all modules is slow under emulation, so most cases don't.
variables() {
    printf '%s\n' "RELEASE_SYS_CONFIG=$1/$2" "CHECKS=$3" "RELEASE_MODE=${mode:-interactive}" ERL_CRASH_DUMP_SECONDS=0
}

has_ended_checks() { grep -q '^checks ' log || ! "$@"; }

# After SIGTERM, the application calls its workers once more.
has_passed() {
    cat log
    grep -qx 'checks passed' log || fail 'the checks have failed'
    grep -qx 'workers outlived SIGTERM' log || fail 'the release has not stopped gracefully'
}

# in_docker CONFIGURATION CHECKS [OPTION OF docker run...]
in_docker() {
    local client
    variables /app "$1" "$2" >environment
    : >log
    docker rm -f my_app 2>/dev/null
    docker run --name my_app --env-file environment "${@:3}" my_app >>log 2>&1 &
    client=$!
    (eventually has_ended_checks test -e /proc/$client) || true
    docker stop --time 120 my_app
    wait $client || fail "the container has exited with $?: $(cat log)"
    has_passed
    equals "$(docker inspect --format '{{.State.OOMKilled}}' my_app)" false
}

# run_unit FILE CONFIGURATION CHECKS [LINE OF THE UNIT...]
run_unit() {
    variables /opt/my_app "$2" "$3" >environment
    : >log
    printf '%s\n' "$(cat "$1")" '[Service]' "EnvironmentFile=$PWD/environment" "StandardOutput=append:$PWD/log" "${@:4}" \
        >/etc/systemd/system/my_app.service
    systemctl daemon-reload
    systemctl start my_app
    (eventually has_ended_checks test -e "/proc/$(systemctl show -P MainPID my_app)") || true
    systemctl stop my_app
}

in_unit() {
    run_unit my_app.service "$@"
    has_passed
    equals "$(systemctl show -P Result my_app)" success
}

# ---- the sandbox

logs_only_denials() {
    equals "$(sed '/^booted$/q' log)" booted
    grep -q 'warning.*releases/COOKIE' log || fail 'the log does not name the denied file'
}

sandbox_in_docker() {
    mode=embedded in_docker default "sandbox(:$files); temporary_files(); crashes(); no_zombies()"
    logs_only_denials
}

forks_in_strict_docker() {
    local options
    read -ra options < <(sed 's/^docker run //; s/ my_app$//' docker-command)
    in_docker fork "sandbox(:$files); forks(); crashes(); no_zombies()" "${options[@]}"
    logs_only_denials
}

sandbox_in_unit() {
    mode=embedded in_unit default "sandbox(:$files); temporary_files(); crashes()"
    logs_only_denials
}

forks_in_unit() {
    in_unit fork "sandbox(:$files); forks(); temporary_files(); crashes()"
    logs_only_denials
}

filter_is_named() {
    grep -v landlock my_app.service >strict.service
    run_unit strict.service default ''
    lacks "$(cat log)" booted
    contains "$(cat log)" SIGSYS
    contains "$(cat log)" "$(grep landlock my_app.service)"
}

pids_run_out() {
    local configuration
    for configuration in default fork; do
        in_docker $configuration 'few_pids()' --pids-limit 70
        lacks "$(cat log)" 'worker (0)'
    done
}

# ---- memory

# With a lower swappiness the kernel also drops the programs' code, which qemu then has to translate again and again.
add_swap() {
    echo 200 >/proc/sys/vm/swappiness
    trap 'swapoff /swap; rm /swap' EXIT
    (umask 077 && fallocate -l 1G /swap)
    mkswap /swap
    swapon /swap
}

leak_in_docker() {
    in_docker container 'endless_leak(); old_leak()' --memory 256m
    contains "$(cat log)" 'its container was nearly full'
}

leak_is_logged() {
    in_docker default 'fill_container()' --memory 256m
    contains "$(cat log)" 'the container is nearly full'
    contains "$(cat log)" "the largest worker ($(sed -n 's/^filled by //p' log))"
}

leak_with_memory_high() { in_unit container 'endless_leak()' MemoryHigh=160M MemoryMax=256M; }

leak_with_swap() {
    add_swap
    in_docker container 'large_job(165); endless_leak()' --memory 160m --memory-swap 288m
}

fixed_limit_counts_swap() {
    add_swap
    in_unit 150m 'endless_leak()' MemoryMax=128M MemorySwapMax=256M
}
