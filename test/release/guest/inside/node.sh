# The cases for the daemon. They run in the guest, in the folder that stage-node has made.
# shellcheck shell=bash

# shellcheck disable=SC2034
cases=(service_makes_a_cookie service_takes_the_cookie health_check_sees_arguments compose_joins_iex
    defaults_fit_a_small_container small_container_survives_a_pause)

set_up() {
    docker build -f context/packaging/Dockerfile -t hermod context
    mkdir -p elixir/usr
    ln -s usr/{bin,lib,lib64} elixir
    tar -C elixir -c . | docker import - elixir
}

# ---- the Debian service, as service.md describes it

sudo() { "$@"; }

install_package() {
    trap 'journalctl -u hermod -n 10; dpkg --purge hermod' EXIT
    dpkg -i hermod.deb
    equals "$(stat -c '%a %U' /etc/default/hermod)" '600 root'
    equals "$(systemctl is-active hermod)" inactive
}

service_makes_a_cookie() {
    install_package
    systemctl enable --now hermod
    output=$(eval "$(cat status-command)")
    contains "$output" hermod@guest
    systemctl stop hermod
    equals "$(systemctl show -P Result hermod)" success
}

service_takes_the_cookie() {
    local status=0
    install_package
    cat variables >>/etc/default/hermod
    eval "$(cat variables)"
    ip address replace "${HERMOD_NAME#*@}/32" dev lo
    systemctl enable --now hermod
    output=$(eval "$(cat status-command)")
    contains "$output" "$HERMOD_NAME"
    equals "$(erl -noinput -name a@127.0.0.1 -setcookie "$HERMOD_COOKIE" -eval "io:write(net_adm:ping('$HERMOD_NAME')), halt().")" pong
    hermod ping --cookie wrong "$HERMOD_NAME" || status=$?
    equals $status 4
}

# ---- the image

is_healthy() { [ "$(docker inspect --format '{{.State.Health.Status}}' "$1")" = healthy ]; }
address() { docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$1"; }
has_logged() { docker logs "$1" 2>&1 | grep -F "$2"; }

becomes_healthy() {
    docker run -d --name daemon --health-timeout 60s "$@"
    eventually is_healthy daemon
    docker stop daemon
    equals "$(docker wait daemon)" 0
    docker rm daemon
}

health_check_sees_arguments() {
    trap 'docker inspect --format "{{json .State}}" daemon && docker rm -f daemon || true' EXIT
    becomes_healthy hermod start --cookie 'two words'
    becomes_healthy --init --read-only -e HERMOD_COOKIE=other hermod start --cookie=a=b --sname short --no-epmd --port 5000
}

compose() {
    COMPOSE_HTTP_TIMEOUT=600 ELIXIR_IMAGE=elixir docker-compose -f context/packaging/compose.yaml -f ../inside/compose.yaml "$@"
}

compose_joins_iex() {
    local iex daemon before
    trap 'compose down --timeout 1' EXIT
    compose up -d --no-build
    iex=multinode@$(address multinode_node1_1)
    daemon=multinode@$(address multinode_node2_1)
    node() { docker exec multinode_node2_1 node "$1" --timeout 60000 "${@:2}"; }
    eventually has_logged multinode_node1_1 'Interactive Elixir'
    eventually has_logged multinode_node2_1 peer.up
    eventually is_healthy multinode_node2_1

    # Discovery would repair a lost connection, so this compares the connection's id.
    connections() { node rpc "$iex" erlang nodes '[visible, #{connection_id => true}]'; }
    before=$(connections)
    contains "$before" "$daemon"
    node ping "$iex"
    node status multinode
    equals "$(connections)" "$before"
    contains "$(node rpc "$daemon" erlang nodes '[]')" "$iex"
}

# ---- a container of 128 MiB, as limits.md describes it

# Starts a daemon with these options, and pauses its subscriber. Emulation can make that pause longer than the default tick time.
pause_in_small_container() {
    trap 'docker logs --tail 10 small; docker inspect --format "{{json .State}}" small; docker rm -f small' EXIT
    docker run -d --name small --memory 128m --no-healthcheck -e HERMOD_COOKIE=small hermod start --net-ticktime 900 "$@"
    eventually has_logged small 'is ready'
    output=$(ERL_CRASH_DUMP_SECONDS=0 ERL_FLAGS='+sbwt none +sbwtdcpu none +sbwtdio none -kernel net_ticktime 900' \
        erl -noinput -hidden -name app@127.0.0.1 -setcookie small -s paused_subscriber main "hermod@$(address small)") || true
    echo "$output"
}

defaults_fit_a_small_container() {
    pause_in_small_container
    equals "$(docker inspect --format '{{.State.Status}} {{.State.OOMKilled}}' small)" 'running false'
    has_logged small pubsub.slow
}

small_container_survives_a_pause() {
    # shellcheck disable=SC2046
    pause_in_small_container $(cat small-options)
    contains "$output" accounted
    equals "$(docker inspect --format '{{.State.Status}} {{.State.OOMKilled}}' small)" 'running false'
    has_logged small pubsub.slow
    lacks "$(docker logs small 2>&1)" node.capacity
}
