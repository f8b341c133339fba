# The tests, the linters and the benchmarks. The Makefile includes this file, so run its targets at the root of the tree.
# CONTRIBUTING.md explains them.

FUZZ_SECONDS ?= 10

# ---- sources ----

# upto_X: the layers a file of layer X may call, itself included.
seen :=
$(foreach l,$(PROGRAM_LAYERS),$(eval seen += $l)$(eval upto_$l := $(seen)))
upto_nif := base worker etf nif
upto_watchdog := base worker watchdog
archives_upto = $(foreach l,$(upto_$1),$(B)/lib$l.a)

SUPPORT_OBJS := $(patsubst %.c,$(B)/%.o,$(wildcard test/support/*.c))
UNIT_SRCS := $(filter-out $(OTHER_PLATFORMS:c_src/%.c=test/unit/%_test.c), \
	$(foreach l,$(LAYERS),$(wildcard test/unit/$l/*_test.c test/unit/$l/*/*_test.c)))
UNIT_ALL := $(patsubst %.c,$(B)/%,$(UNIT_SRCS))
FUZZ_SRCS := $(wildcard test/fuzz/*_fuzz.c)
FUZZ_NAMES := $(patsubst test/fuzz/%_fuzz.c,%,$(FUZZ_SRCS))

# `make unit T=etf/check` (one file), T=etf (one layer), or everything except EXCEPT_UNITS.
UNIT_ALL := $(filter-out $(EXCEPT_UNITS:%=$(B)/test/unit/%_test),$(UNIT_ALL))
UNIT := $(if $(T),$(filter $(foreach t,$(T),$(B)/test/unit/$t_test $(B)/test/unit/$t_oom_test $(B)/test/unit/$t/%),$(UNIT_ALL)),$(UNIT_ALL))
# `make fuzz F=frame` selects fuzz targets in the same way.
FUZZ := $(if $(F),$(filter $(F),$(FUZZ_NAMES)),$(FUZZ_NAMES))

# ---- libraries and flags ----

# Libraries that are loaded on demand (base/lazy.h) are not linked.
CRYPTO_LIBS = -ldl
# The TLS tests link these libraries for the other end of the connection.
TLS_LIBS = $(shell $(PKG_CONFIG) --libs libevent_openssl libssl libcrypto)
needs_tls = $(if $(filter dist,$(upto_$1)),$$(TLS_LIBS))
needs_crypto = $(if $(filter discovery,$(upto_$1)),$$(CRYPTO_LIBS))
$(B)/test/unit/watchdog/sandbox/filter_test: ORACLE_LIBS = -lseccomp
CMOCKA_LIBS = -lcmocka

# The allocation-failure tests replace the allocator with the one in test/support.
WRAP_ALLOC := -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=aligned_alloc,--wrap=strdup

# A sanitizer error aborts the process. A daemon that only printed the error would pass its suite.
export ASAN_OPTIONS ?= abort_on_error=1:detect_leaks=1:detect_stack_use_after_return=1:strict_string_checks=1:check_initialization_order=1
export UBSAN_OPTIONS ?= abort_on_error=1:halt_on_error=1:print_stacktrace=1

# Runs several targets in parallel. Each target's output is printed in one piece when it finishes. A failed target does not stop the others.
side_by_side = $(MAKE) --no-print-directory --keep-going $(if $(filter output-sync,$(.FEATURES)),--output-sync=target) $(jobs)

# ---- unit tests ----

# cmocka does not tell the compiler that a failed assertion never returns, so "uninitialized" warnings are often wrong here. Test tables also hold string
# literals that span two lines on purpose. Optimizing the tests' own code would make it compile up to four times as long.
TEST_CFLAGS = $(HM_CFLAGS) -Wno-unused-parameter $(if $(filter fuzz,$(VARIANT)),,-O0 -U_FORTIFY_SOURCE) \
	$(if $(findstring clang,$(CC)),-Wno-sometimes-uninitialized -Wno-string-concatenation,-Wno-maybe-uninitialized)
$(B)/test/unit/base/%.o: TEST_CFLAGS += $(if $(filter asan,$(VARIANT)),-DTEST_SANITIZED)
$(B)/test/%.o: test/%.c $(B)/.flags
	$(call say,CC,$<)
	$(Q)mkdir -p $(@D)
	$(Q)$(COMPILE) $(TEST_CFLAGS) -Ic_src -Itest $(layer_cflags_etf) $(EVENT_CFLAGS) -c -o $@ $<

# lld links the many test programs in half the time. Older versions don't know $(RELR). A cross compiler may not find it.
HAS_LLD = $(shell $(CC) -fuse-ld=lld -Wl,--version 2>/dev/null | grep LLD)
TEST_LDFLAGS = $(eval TEST_LDFLAGS := $$(if $$(HAS_LLD),-fuse-ld=lld $$(filter-out $$(RELR),$$(HM_LDFLAGS)),$$(HM_LDFLAGS)))$(TEST_LDFLAGS)

# The helpers are an archive, so that a test links only those that it uses. A helper may need a higher layer than the test links.
$(eval $(call stamp,$(B)/.supportobjs,$(SUPPORT_OBJS)))
$(B)/libsupport.a: $(SUPPORT_OBJS) $(B)/.supportobjs
	$(Q)rm -f $@
	$(Q)$(AR) rcs $@ $(filter %.o,$^)

# Nothing calls this helper, so the linker would not take it from the archive.
SELECT_CASE := $(B)/test/support/select_case.o

define unit_layer
$(B)/test/unit/$1/%_test: $(B)/test/unit/$1/%_test.o $(B)/libsupport.a $(call archives_upto,$1) $(B)/.ldflags
	$$(call say,LINK,$$@)
	$$(Q)$$(CC) $$(TEST_LDFLAGS) $$(if $$(filter %_oom_test,$$@),$$(WRAP_ALLOC)) -o $$@ $$< $(SELECT_CASE) \
		-Wl,--start-group $(B)/libsupport.a $(call archives_upto,$1) $(if $(filter etf,$(upto_$1)),$$(EI_LIB)) -Wl,--end-group \
		$$(CMOCKA_LIBS) $(call needs_tls,$1) $$(EVENT_LIBS) $(call needs_crypto,$1) $$(ORACLE_LIBS) -ldl
endef
$(foreach l,$(LAYERS),$(eval $(call unit_layer,$l)))
.PRECIOUS: $(B)/test/%.o

.PHONY: unit-build unit check lint reference
unit-build: $(UNIT)
SIMILAR_UNITS = $(wordlist 1,5,$(strip $(foreach u,$(UNIT_SRCS:test/unit/%_test.c=%),$(if $(findstring $(notdir $(T)),$u),$u))))

unit: unit-build ## [daily] build and run the unit tests; T=etf/check runs one, T=etf a layer
	$(if $(UNIT),,$(error no unit test matches T=$(T). T is a path below test/unit, such as $(or $(SIMILAR_UNITS),etf/check)))
	@EMULATOR='$(EMULATOR)' test/unit/run $(B)/test/unit $(UNIT)

lint: ## [daily] run the quick linters on what has changed since HEAD, or since SINCE=main
	@test/checks/style
	@test/lint build/lint $(or $(SINCE),HEAD)

reference: $(PROGRAM) ## [daily] write the manual's pages of options, commands, metrics and C functions
	@CC='$(CC)' scripts/reference-pages $(PROGRAM)

check: all ## [daily] check exported symbols, includes per layer and the manual, and run the linters
	@test/checks/includes
	@test/checks/style
	@test/checks/log-ids
	@test/lint build/lint
	@CC='$(CC)' test/checks/docs
	@test/checks/links
	@test/checks/calls
	@CC='$(CC)' scripts/reference-pages $(PROGRAM) --check
	@test/checks/defaults $(PROGRAM)
	@test/checks/flush
	@test/checks/bootstrap
	@test/checks/runners
	@test/checks/symbols $(B)

# Only the test and the files that other threads can reach are instrumented. The rest comes from the ordinary archives.
TSAN_SRCS := $(patsubst %,c_src/%.c,base/log base/log_levels base/log_limits base/turn $(addprefix node/,calls log_api node post post_budget process process_api route thread))
TSAN_CLIENT_SRCS := $(wildcard c_src/api/client/*.c) c_src/api/node_api.c c_src/launch/client_open.c c_src/node/pool.c
$(B)/tsan/%.o: %.c $(B)/.flags
	$(call say,CC,$<)
	$(Q)mkdir -p $(@D)
	$(Q)$(COMPILE) $(TEST_CFLAGS) -O0 -U_FORTIFY_SOURCE -fsanitize=thread -Ic_src -Itest $(EVENT_CFLAGS) -c -o $@ $<

TSAN_TESTS := $(B)/tsan/post_test $(B)/tsan/client_test $(B)/tsan/device_test $(B)/tsan/log_test $(B)/tsan/typed_test $(B)/tsan/session_test
TSAN_TYPED_SRCS := $(wildcard c_src/otp/typed/*.c) c_src/otp/functions/function.c c_src/node/pool.c c_src/node/send_queue.c
$(B)/tsan/session_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/launch/typed_session_test.c $(TSAN_SRCS) $(TSAN_TYPED_SRCS)) $(call archives_upto,launch)
$(B)/tsan/typed_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/launch/typed_turns_test.c $(TSAN_SRCS) $(TSAN_TYPED_SRCS)) $(call archives_upto,launch)
$(B)/tsan/log_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/api/log_threads_test.c $(TSAN_SRCS) $(TSAN_CLIENT_SRCS)) $(call archives_upto,launch)
$(B)/tsan/post_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/node/post_test.c $(TSAN_SRCS)) $(call archives_upto,node)
$(B)/tsan/client_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/launch/client_test.c $(TSAN_SRCS) $(TSAN_CLIENT_SRCS)) $(call archives_upto,launch)
$(B)/tsan/device_test: $(patsubst %.c,$(B)/tsan/%.o,test/unit/api/device_test.c $(TSAN_SRCS) $(TSAN_CLIENT_SRCS)) $(call archives_upto,launch)
$(TSAN_TESTS): $(SELECT_CASE)
	$(call say,LINK,$@)
	$(Q)$(CC) $(TEST_LDFLAGS) -fsanitize=thread -o $@ -Wl,--start-group $^ $(EI_LIB) -Wl,--end-group $(CMOCKA_LIBS) $(TLS_LIBS) $(EVENT_LIBS) -ldl

# Older ThreadSanitizers cannot start with the address randomization of newer kernels.
.PHONY: tsan
tsan: $(TSAN_TESTS) ## [deep] test hm_post, ordered jobs, typed functions, the blocking client and sends from wrong threads with ThreadSanitizer
	@TSAN_OPTIONS=halt_on_error=1 $$(setarch -R true 2>/dev/null && echo setarch -R) test/unit/run $(B) $^

# ---- fuzzing ----

# The first line of a target names the layer it links: /* layer: dist */
define fuzz_target
$(B)/test/fuzz/$1_replay: $(B)/test/fuzz/$1_fuzz.o $(B)/test/fuzz/replay.o $(call archives_upto,$2) $(B)/.ldflags
	$$(call say,LINK,$$@)
	$$(Q)$$(CC) $$(TEST_LDFLAGS) -o $$@ $(B)/test/fuzz/$1_fuzz.o $(B)/test/fuzz/replay.o \
		-Wl,--start-group $(call archives_upto,$2) $$(EI_LIB) -Wl,--end-group $$(EVENT_LIBS) $(call needs_crypto,$2) -ldl

$(B)/test/fuzz/$1_fuzz: $(B)/test/fuzz/$1_fuzz.o $(call archives_upto,$2) $(B)/.ldflags
	$$(call say,LINK,$$@)
	$$(Q)$$(CC) $$(HM_LDFLAGS) -fsanitize=fuzzer -o $$@ $(B)/test/fuzz/$1_fuzz.o \
		-Wl,--start-group $(call archives_upto,$2) $$(EI_LIB) -Wl,--end-group $$(EVENT_LIBS) $(call needs_crypto,$2) -ldl
endef
fuzz_layer = $(or $(filter $(LAYERS),$(shell sed -n '1s,.*layer: *\([a-z]*\).*,\1,p' test/fuzz/$1_fuzz.c)), \
	$(error test/fuzz/$1_fuzz.c: its first line must name its layer, as in /* layer: dist */))
$(foreach f,$(FUZZ_NAMES),$(eval $(call fuzz_target,$f,$(call fuzz_layer,$f))))

.PHONY: fuzz-replay-build fuzz-replay fuzz fuzz-build fuzz-run fuzz-merge fuzz-run-merge
fuzz-replay-build: $(FUZZ:%=$(B)/test/fuzz/%_replay)

fuzz-replay: fuzz-replay-build ## [deep] run every file of test/fuzz/corpus through its target, without a fuzzer
	@test/fuzz/run-replay $(B)/test/fuzz $(FUZZ)

fuzz: ## [deep] fuzz every target for FUZZ_SECONDS (10) with clang's libFuzzer; F=frame fuzzes one, FUZZ_SEED=1 fixes the seed
	@$(MAKE) --no-print-directory VARIANT=fuzz fuzz-run

fuzz-merge: ## [deep] merge the inputs that fuzzing found into test/fuzz/corpus, with as few files as possible
	@$(MAKE) --no-print-directory VARIANT=fuzz fuzz-run-merge

fuzz-build: $(FUZZ:%=$(B)/test/fuzz/%_fuzz)

fuzz-run: fuzz-build
	@test/fuzz/run-fuzz $(B) $(FUZZ_SECONDS) $(FUZZ)

fuzz-run-merge: fuzz-build
	@test/fuzz/run-fuzz $(B) merge $(FUZZ)

# ---- suites on live nodes ----

# The environment of the test runners: the program, the build folder with the examples and their modules, and the variant.
RUN_ENV = HERMOD='$(abspath $(PROGRAM))' HERMOD_BUILD='$(abspath $(B))' HERMOD_VARIANT='$(VARIANT)'

# The suites also run against a BEAM peer, which validates the suites themselves. Sanitizer and portable builds skip that run, since it adds nothing.
BEAM_PEER ?= $(if $(filter asan,$(VARIANT))$(PORTABLE),hermod,all)

# The suites' programs that link the library.
SUITE_PROGRAMS := $(B)/client_driver $(B)/module_main
$(B)/client_driver: erlang_test_nodes/c_api/c_src/client_driver.c
$(B)/module_main: erlang_test_nodes/support/c_src/module_main.c
$(SUITE_PROGRAMS): $(B)/$(SO) $(B)/.flags
	$(call say,LINK,$@)
	$(Q)$(CC) $(MODULE_CFLAGS) $(HM_LDFLAGS) -o $@ $(filter %.c,$^) -L$(B) -Wl,-rpath,'$$ORIGIN' -lhermod $(SYSTEM_LIBS)

.PHONY: suite-build beam interop bench page-test page-picture test asan portable
suite-build: all examples $(SUITE_PROGRAMS)

beam: suite-build ## [daily] run the ExUnit and Common Test suites; S=services runs a folder and S=chat a suite, BEAM_PEER=hermod skips the BEAM peer
	@$(RUN_ENV) exec erlang_test_nodes/run $(BEAM_PEER) $(S)

.PHONY: mix-examples
mix-examples: all priv ## [daily] test the Mix projects in examples/; E=python runs one
	@$(RUN_ENV) exec test/projects/run $(E)

.PHONY: rustler
rustler: all priv ## [deep] test a Rustler library in workers; needs Rust 1.100 or later, and downloads crates
	@scripts/bootstrap rust
	@$(RUN_ENV) exec test/projects/rustler/run

.PHONY: check-peers
check-peers: all ## [release] test with real nodes on ei, JInterface and Rust's erl_dist; installs what is missing, and downloads crates
	@scripts/bootstrap peers
	@$(RUN_ENV) exec test/release/peers/run

.PHONY: check-valgrind
check-valgrind: all ## [release] run a C client and a busy daemon under Valgrind
	@$(RUN_ENV) exec test/release/valgrind/run

.PHONY: faults
faults: $(PROGRAM) ## [deep] let each allocation and system call of a daemon fail once; S=global for one scenario
	@$(RUN_ENV) exec test/release/faults/run $(S)

# OTP is one or more of 25, 27 and 29.
OTP ?= 25 27 29
ALL_ROWS ?= 1
interop: suite-build ## [release] run the suites with other OTP releases and write docs/reference/tested-releases.md; OTP=27 or a toolchain's folder for one release, S=chat for one suite
	@$(RUN_ENV) ALL_ROWS='$(ALL_ROWS)' exec erlang_test_nodes/interop $(S:%=--suite %) $(OTP)

page-test: $(PROGRAM) ## [deep] test the status page of --metrics in a headless Chromium, which is installed if missing
	@scripts/bootstrap page
	@$(RUN_ENV) exec test/projects/page/run

page-picture: $(PROGRAM) ## [rare] update the screenshot docs/howto/status-page.png
	@scripts/bootstrap page
	@$(RUN_ENV) exec test/projects/page/run --picture docs/howto/status-page.png

bench: all priv ## [deep] benchmark Hermod against a BEAM in the same role; ARGS='--figures casts' for one subject
	@scripts/bootstrap test-all
	@test/bench/small/run $(PROGRAM) || [ $$? -eq 77 ]
	@test/bench/json/run $(PROGRAM) || [ $$? -eq 77 ]
	@$(RUN_ENV) exec test/bench/judge $(ARGS)

# What `make test` runs on live nodes.
QUICK_SUITES := connect_SUITE chat_SUITE chat_test message_handler_SUITE pubsub_SUITE tracker_SUITE worker_typed_SUITE worker_nif_SUITE
QUICK_PAGES := README.md
# These unit tests need programs that only `scripts/bootstrap test-all` installs.
OTHER_UNITS := cli/program/completion

.PHONY: test-all quick-unit quick-suites quick-pages eunit mix-test
test: ## [daily] install what is missing, then run the unit tests, the README and the main suites, in about five minutes
	@scripts/bootstrap test --without-common-test
ifneq ($(IS_MAC),)
	@$(MAKE) --no-print-directory $(jobs) test-plain
else
	@scripts/get-common-test || scripts/bootstrap test
	@$(MAKE) --no-print-directory $(jobs) all
	@$(MAKE) --no-print-directory $(jobs) priv
	@MAKE='$(MAKE)' test/run quick-unit quick-suites quick-pages
endif

# `make test` on a Mac. chat_SUITE needs the `script` of util-linux.
.PHONY: test-plain
test-plain: $(PROGRAM) $(NIF_PROGRAM) $(WATCHDOG) ## [deep] run the main suites with only the tools of a Mac, as `make test' does there
	@HERMOD='$(abspath $(PROGRAM))' exec erlang_test_nodes/run-plain $(filter-out chat_SUITE,$(QUICK_SUITES))
	@echo 'These tests need Linux, and were left out: the C unit tests, chat_SUITE, and the commands of the README.'

.PHONY: check-mac-links check-mac
check-mac-links: ## [deep] link the programs and the printed modules for a Mac, with empty objects; needs clang and lld
	@test/release/mac/links

check-mac: ## [release] run a Mac's `make test' on Linux, under an imitation of Darwin's rules
	@$(MAKE) --no-print-directory $(jobs) PORTABLE=1 all
	@MAKE='$(MAKE)' test/release/mac/run

quick-unit:
	@$(MAKE) --no-print-directory $(jobs) unit EXCEPT_UNITS='$(OTHER_UNITS)'

quick-suites:
	@$(RUN_ENV) exec erlang_test_nodes/run hermod $(QUICK_SUITES)

quick-pages:
	@$(RUN_ENV) PAGES=$(QUICK_PAGES) exec test/projects/run test/projects/manual

test-all: ## [daily] install what is missing, then run all unit tests, suites, examples and checks, and replay the corpus
	@scripts/bootstrap test-all
	@$(side_by_side) beam mix-examples unit check fuzz-replay check-install eunit mix-test

eunit: priv ## [daily] run `rebar3 eunit`, the tests in test/src
	@MAKEFLAGS= rebar3 eunit

mix-test: priv ## [daily] run `mix test`, the tests in test/lib
	@MAKEFLAGS= mix test

asan: ## [deep] run the tests with AddressSanitizer, LeakSanitizer and UndefinedBehaviorSanitizer
	@$(side_by_side) VARIANT=asan beam unit fuzz-replay

portable: ## [deep] run unit tests and suites with the portable implementations (PORTABLE=1), on Linux
	@$(side_by_side) PORTABLE=1 beam unit

# The report is written after a failed test too.
.PHONY: coverage
coverage: ## [deep] show the lines and branches of c_src that the unit tests miss; T=node selects tests, S=process adds a suite
	@mkdir -p build/coverage && find build/coverage -name '*.gcda' -delete
	@$(MAKE) --no-print-directory --keep-going VARIANT=coverage CC=gcc BEAM_PEER=hermod unit $(if $(S),beam); \
		status=$$?; scripts/coverage-report build/coverage && exit $$status

.PHONY: check-install
check-install: all examples priv ## [deep] install into a temporary directory, build the examples against it, and check rebar3 compile and rebar3 ct
	@test/checks/install '$(MAKE)'
	@test/checks/rebar3
