# This workflow has not run yet: only actionlint has checked it. Nobody has run Hermod on a Mac, so expect those jobs to need changes.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: Linux, the README in a minimal Debian 12
            runner: ubuntu-24.04
            command: scripts/bootstrap test-all && test/release/distribution/readme bookworm
          - name: Linux, all tests
            runner: ubuntu-24.04
            command: make test-all
          - name: Linux, OTP 29
            runner: ubuntu-24.04
            command: scripts/bootstrap test-all && make -j4 all examples priv && make interop OTP=29
          - name: Linux, sanitizers
            runner: ubuntu-24.04
            # Debian 12's sanitizers cannot start with the address randomization of newer kernels.
            command: scripts/bootstrap test-all && setarch -R make asan && make -j4 tsan
          - name: Linux on ARM, native suites
            runner: ubuntu-24.04-arm
            command: scripts/bootstrap test-all && make -j4 all && make beam mix-examples BEAM_PEER=hermod S=worker_
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      WERROR: 1
    container:
      image: debian:12
      # The suites make network namespaces, and wait until orphans are reaped.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v4
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}

  # The README's commands, as the runner's ordinary user with sudo.
  ubuntu:
    name: Ubuntu, the README
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt update; sudo apt install --yes make elixir
      - name: make run
        run: |
          make run >node.log 2>&1 &
          until grep ' is ready: ' node.log; do kill -0 $! || { cat node.log; exit 1; }; sleep 1; done
          elixir --sname me -e "true = Node.connect(:\"hermod@$(hostname -s)\")"
      - run: make test

  # Builds a clone with Apple's make and compiler, as docs/howto/install.md describes.
  macos-source:
    name: macOS, from source
    runs-on: macos-15
    continue-on-error: true # until somebody has seen this job pass
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: brew install pkgconf elixir libevent c-ares utf8proc libmd libtommath openssl@3 libbsd uthash
      - run: scripts/bootstrap run
      - run: make -j3 all priv examples
      - run: make test
      - name: The README's module
        run: |
          sed -n '/^\/\* counter.c/,/^```/p' README.md | sed '$d' >counter.c
          cc -shared -fPIC -Iinclude -o counter.so counter.c -undefined dynamic_lookup
          build/gcc/hermod start --sname shop@localhost --load ./counter.so >node.log 2>&1 &
          until grep ' is ready: ' node.log; do kill -0 $! || { cat node.log; exit 1; }; sleep 1; done
          elixir --sname me@localhost -e '{:ok, 2} = GenServer.call({:counter, :shop@localhost}, {:add, 2})'
      - run: make install PREFIX="$RUNNER_TEMP/hermod" && "$RUNNER_TEMP/hermod/bin/hermod" --version

  # The archive for Macs is built on Debian, as it is for a release.
  macos-archive:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make xz-utils
      - uses: actions/checkout@v4
      - uses: mlugg/setup-zig@v2
        with:
          version: 0.13.0
      - run: scripts/bootstrap prebuilt && ZIG=$(command -v zig) make prebuilt TARGET=aarch64-macos
      - uses: actions/upload-artifact@v4
        with:
          name: macos-archive
          path: |
            build/prebuilt/hermod-*.tar.gz
            build/prebuilt/SHA256SUMS

  # The native tests that Mix runs by itself.
  macos:
    name: macOS, ${{ matrix.project }}, from ${{ matrix.programs }}
    needs: macos-archive
    strategy:
      fail-fast: false
      matrix:
        project: [test/projects/native_app, examples/gunzip, examples/sqlite]
        programs: [source, archive]
    runs-on: macos-15
    continue-on-error: true # until somebody has seen this job pass
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - if: matrix.programs == 'archive'
        uses: actions/download-artifact@v4
        with:
          name: macos-archive
          path: prebuilt
      - run: brew install elixir pkgconf cmake
      - if: matrix.programs == 'source'
        run: brew install libevent c-ares utf8proc libmd libtommath openssl@3 libbsd uthash
      - working-directory: ${{ matrix.project }}
        env:
          HERMOD_GIT: ${{ github.workspace }}
          MIX_ENV: test
        run: |
          git -C "$HERMOD_GIT" checkout -B main
          mix deps.get
          if [ -d "$HERMOD_GIT/prebuilt" ]; then
            escript deps/hermod/scripts/get-program "$HERMOD_GIT/prebuilt"
          fi
          mix test
