# Packages, archives, images and the checks that only a release needs. The Makefile includes this file, so run its targets at the root of the tree.
# "Making a release" in CONTRIBUTING.md has the steps.

# ---- prebuilt programs ----

.PHONY: prebuilt check-prebuilt
prebuilt: ## [release] cross-build the programs of priv/ in build/prebuilt/; TARGET=x86_64-linux-musl for one
	@scripts/prebuilt $(TARGET)

# The macOS programs can be built here, but not run. An empty list means all targets.
BUILT_TARGETS = aarch64-macos x86_64-linux-gnu x86_64-linux-musl
check-prebuilt: all ## [release] cross-build for x86-64 Linux and aarch64-macos, or TARGET, and test an application with the result
	@scripts/bootstrap prebuilt
	@OLDER_SOURCES=1 scripts/prebuilt $(or $(TARGET),$(BUILT_TARGETS))
	@test/distribution/notices $(patsubst %,build/prebuilt/hermod-*-%.tar.gz,$(or $(TARGET),$(BUILT_TARGETS),*))
	@for target in $(or $(TARGET),x86_64-linux-gnu x86_64-linux-musl); do \
	    $(RUN_ENV) HERMOD_PREBUILT='$(abspath build/prebuilt)' TARGET=$$target test/examples/run test/prebuilt_archives || exit; done

# ---- 32 bits ----

# Compiling needs no sysroot: Debian packages the C library's headers for ARM, and this machine's other headers are good enough.
# Errors and warnings come from clang's front end, so it generates no code.
.PHONY: compile-32 check-armhf
compile-32: $(LIBRARY_FORMS) ## [deep] check that the library compiles for 32-bit ARM, with warnings as errors
	$(Q)echo $(LIB_OBJS:$(B)/%.o=%.c) | CCACHE_BASEDIR='$(CURDIR)' xargs -n 1 $(CCACHE) \
		clang --target=arm-linux-gnueabihf -fsyntax-only -std=gnu11 $(DEFS) $(WARN) -Werror -Iinclude -Ic_src -I$(B)/generated \
		-isystem /usr/arm-linux-gnueabihf/include -idirafter /usr/include/$$(gcc -print-multiarch) \
		$(layer_cflags_etf) $(layer_cflags_eval) $(EVENT_CFLAGS)

check-armhf: ## [release] cross-build and install for 32-bit ARM; run unit tests in qemu, and connect a node to a BEAM; T=etf selects unit tests
	@scripts/bootstrap armhf
	@MAKE='$(MAKE)' test/boards/run $(T)

# ---- packages, archives, images ----

.PHONY: docs c-docs hex check-hex deb dist check-packages check-containers check-guest check-readme
docs: ## [rare] build the manual and the Elixir, Erlang and C references in doc/; needs Hex and Elixir 1.15 or later
	@scripts/bootstrap docs
	@MIX_ENV=docs mix do deps.get + docs

c-docs: ## [rare] build only the C reference, with Doxygen; needs neither Hex nor Elixir
	@command -v doxygen >/dev/null || scripts/bootstrap docs
	@rm -rf build/c-docs && mkdir -p build
	@{ cat packaging/reference/Doxyfile; printf '%s\n' OUTPUT_DIRECTORY=build HTML_OUTPUT=c-docs ENABLED_SECTIONS=standalone; } | doxygen -
	@echo 'The C reference is in build/c-docs/index.html'

hex: ## [release] build the Hex package in build/hex/, with the archives from `make prebuilt'
	@packaging/hex

check-hex: ## [release] build the Hex package and compile a new project from it; skipped without Hex
	@test/distribution/hex || [ $$? -eq 77 ]

deb: ## [release] build hermod, libhermod0 and libhermod-dev for this Debian release, in build/deb/
	@scripts/bootstrap packages
	@packaging/deb

dist: ## [release] build the release archives in build/dist/: sources, and program and library for x86-64 Linux
	@packaging/dist

check-packages: $(PROGRAM) ## [release] build the deb and dist files; install, upgrade and remove them in minimal Debian roots; DEBIAN=trixie for one
	@scripts/bootstrap packages
	@test/distribution/dist
	@test/distribution/deb $(DEBIAN)
	@test/distribution/service $(PROGRAM)

check-containers: ## [release] build the image, and run it next to an iex container
	@scripts/bootstrap containers
	@test/distribution/containers

check-guest: ## [release] test the service, the image and a sandboxed release under systemd and Docker, in qemu; PART=node for one part
	@scripts/bootstrap guest
	@test/guest/run $(PART)

check-readme: ## [release] type the README's commands in minimal Debian 12, 13 and unstable; DEBIAN=trixie for one
	@for codename in $(or $(DEBIAN),bookworm trixie sid); do \
	    case $$codename in bookworm) machine=awkward ;; trixie) machine=shared ;; *) machine=plain ;; esac; \
	    test/distribution/readme $$codename $$machine || exit; done

.PHONY: check-old-debian check-other-linuxes
check-old-debian: ## [release] build and test on Debian 11, with glibc 2.31 and OpenSSL 1.1
	@test/distribution/old-debian

check-other-linuxes: ## [release] build the dependency on imitations of Ubuntu, Fedora and Alpine
	@test/distribution/other-linuxes

.PHONY: release-check release-suites release-files release-variants release-systems
# The long oracle_SUITE and release-variants run alone. Their tests use Hermod's default time limits, which they would miss beside the emulators.
release-check: export WERROR = 1
release-check: ## [release] run the checks that only a release needs: the previous release's tests, portable code, workers and storms with the sanitizers, suites on a BEAM target, archives, packages, image, guest, armhf, other systems, README
	@mix help hex.build >/dev/null 2>&1 </dev/null || { echo 'release-check needs Hex: mix local.hex'; exit 1; }
	@for set in test-all prebuilt packages containers guest armhf peers; do scripts/bootstrap $$set || exit; done
	@$(MAKE) --no-print-directory $(jobs) all examples
	@$(MAKE) --no-print-directory $(jobs) priv
	@LONG=1 SUITE_LIMIT=3600 $(MAKE) --no-print-directory beam BEAM_PEER=hermod S=oracle
	@LONG=1 $(MAKE) --no-print-directory beam BEAM_PEER=hermod S='worker_table worker_isolate'
	@TEST_ROUNDS=4500 SUITE_LIMIT=7200 $(MAKE) --no-print-directory beam BEAM_PEER=hermod S=stop_oracle
	@LONG=1 SUITE_LIMIT=3600 $(MAKE) --no-print-directory beam BEAM_PEER=hermod S=sidecar_config
	@$(MAKE) --no-print-directory release-variants
	@MAKE='$(MAKE)' test/run check-guest release-files release-suites release-systems

.PHONY: check-previous
check-previous: all priv ## [release] run the previous release's suites and examples with this tree, and nodes of both; PART=cluster, suites or examples for one part
	@scripts/bootstrap test
	@test/previous/run $(PART)

release-files:
	@ANALYZE_ALL=1 test/lint build/lint
	@$(MAKE) --no-print-directory $(jobs) check-prebuilt BUILT_TARGETS=
	@test/distribution/hex
	@$(MAKE) --no-print-directory mix-examples E=test/new_projects
	@$(MAKE) --no-print-directory check-packages
	@$(MAKE) --no-print-directory check-containers

# eunit_SUITE runs no C, so PORTABLE=1 does not affect it. .ci/run runs the node's other suites with the sanitizers.
release-variants:
	@EXCEPT=hermod/eunit_SUITE $(MAKE) --no-print-directory portable
	@$(MAKE) --no-print-directory $(jobs) beam VARIANT=asan BEAM_PEER=hermod S='worker discovery distance one_stop pubsub_partition socket_compress tracker'
	@LONG=1 SUITE_LIMIT=3600 $(MAKE) --no-print-directory beam VARIANT=asan BEAM_PEER=hermod S=storm
	@TEST_SEED=4501 TEST_ROUNDS=500 SUITE_LIMIT=3600 $(MAKE) --no-print-directory beam VARIANT=asan BEAM_PEER=hermod S=stop_oracle
	@$(MAKE) --no-print-directory beam TLS=1 BEAM_PEER=hermod S='traffic_SUITE process_SUITE rpc_SUITE atom_cache_SUITE chat_SUITE genserver_test task_test'
	@$(MAKE) --no-print-directory check-mac
	@$(MAKE) --no-print-directory check-previous

release-systems:
	@JOBS=2 $(MAKE) --no-print-directory check-readme DEBIAN='trixie sid'
	@$(MAKE) --no-print-directory $(jobs) check-armhf
	@$(MAKE) --no-print-directory check-old-debian
	@$(MAKE) --no-print-directory check-other-linuxes

# A run with a BEAM as the target tests the suites themselves.
release-suites:
	@JOBS=2 $(MAKE) --no-print-directory beam BEAM_PEER=beam
	@$(MAKE) --no-print-directory check-peers check-valgrind rustler
	@TEST_ROUNDS=30 SUITE_LIMIT=3600 $(MAKE) --no-print-directory beam BEAM_PEER=all S=random_cluster
