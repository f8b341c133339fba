# Builds what the suites need into OUT, a directory outside the tree that the caller names. ./run uses this file.
#   ebin/                           every BEAM module
#   subject.so                      the subject in C, for `hermod start --load'
#   native.so, unruly.so, typed.so  the native code of applications
#   probe_nif.so                    an ordinary NIF library
#   stateful.so, stateful_nif.so    one library with state, as typed functions and as NIFs
#   refused_*.so                    NIF libraries that cannot be loaded
#   cxx.so                          native code in C++; it takes longer, so it has a target of its own
OUT ?= $(error say where to build: make OUT=dir)
ROOT := $(abspath $(dir $(lastword $(MAKEFILE_LIST)))/..)
HERE := $(ROOT)/erlang_test_nodes
CC ?= gcc
CFLAGS ?= -O2 -g

.PHONY: beams subject cxx
beams: $(OUT)/ebin/.erlang $(OUT)/ebin/.elixir $(OUT)/lib/hermod/ebin/.erlang
cxx: $(OUT)/cxx.so
subject: $(OUT)/subject.so $(OUT)/native.so $(OUT)/unruly.so $(OUT)/typed.so $(OUT)/probe_nif.so $(patsubst %,$(OUT)/refused_%.so,version symbol duplicate function size)

# Compiles the modules that changed, or all of them when a header changed.
$(OUT)/ebin/.erlang: $(wildcard $(HERE)/src/*.erl $(HERE)/src/*.hrl $(HERE)/ct/*.erl $(ROOT)/src/native/*.hrl $(ROOT)/src/native/*/*.hrl)
	@mkdir -p $(OUT)/ebin
	erlc -Werror +nowarn_deprecated_catch +debug_info -I $(HERE)/src -o $(OUT)/ebin $(if $(filter %.hrl,$?),$(filter %.erl,$^),$(filter %.erl,$?))
	@touch $@

# This tree's Erlang code, as an application gets it from its dependency.
$(OUT)/lib/hermod/ebin/.erlang: $(wildcard $(ROOT)/src/*.erl $(ROOT)/src/*/*.[eh]rl $(ROOT)/src/*/*/*.[eh]rl)
	@mkdir -p $(@D)
	rm -f $(@D)/*.beam
	erlc -Werror +debug_info -pa $(@D) -o $(@D) $(filter %/hermod_protocol.erl,$^) $(filter %.erl,$^)
	@touch $@

$(OUT)/ebin/.elixir: $(wildcard $(HERE)/lib/*.ex) $(ROOT)/examples/user_list/user_list.ex
	@mkdir -p $(OUT)/ebin
	elixirc --warnings-as-errors -o $(OUT)/ebin $^
	@touch $@

# The compiler warnings are those of the tree, because the subject is also an example of a user's server.
$(OUT)/subject.so: $(wildcard $(HERE)/c_src/*.c $(HERE)/c_src/*.h) $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $(wildcard $(HERE)/c_src/*.c)

$(OUT)/native.so: $(HERE)/c_src/native/native.c $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $<

$(OUT)/unruly.so: $(wildcard $(HERE)/c_src/unruly/*.[ch]) $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $(filter %.c,$^)

$(OUT)/typed.so: $(wildcard $(HERE)/c_src/typed/*.[ch]) $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -Wall -Wextra -pedantic -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $(filter %.c,$^)

NIF_CFLAGS = -std=gnu11 $(CFLAGS) -Wall -Wextra -Werror -fPIC -shared -isystem $(ERL_INCLUDE)
ERL_INCLUDE = $(or $(wildcard $(dir $(realpath $(shell command -v erl)))../usr/include), \
	$(shell erl -noinput -eval 'io:put_chars(code:root_dir()), halt().')/usr/include)

$(OUT)/probe_nif.so: $(HERE)/c_src/nif/probe_nif.c
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -o $@ $<

subject: $(OUT)/memory_nif.so
$(OUT)/memory_nif.so: $(HERE)/c_src/memory/memory_nif.c
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -o $@ $<

$(OUT)/refused_%.so: $(HERE)/c_src/nif/refused.c
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -DREFUSED_$* -o $@ $<

# The C++ runtime is linked statically, since ./interop may run where there is none. Without optimization, compiling takes a third of the time.
$(OUT)/cxx.so: $(HERE)/c_src/cxx/cxx.cpp $(wildcard $(ROOT)/include/hermod/*.h*)
	@mkdir -p $(OUT)
	$(CXX) -std=c++17 -O0 -g1 -Wall -Wextra -pedantic -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $< \
	    -ffunction-sections -fdata-sections -static-libstdc++ -static-libgcc -Wl,--exclude-libs,ALL -Wl,--gc-sections

subject: $(OUT)/forked.so $(OUT)/forked_nif.so
$(OUT)/forked.so: $(HERE)/c_src/fork/forked.c $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -O0 -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $<

$(OUT)/forked_nif.so: $(HERE)/c_src/fork/forked.c
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -DAS_NIF -O0 -Wno-unused-parameter -o $@ $<

subject: $(OUT)/terms_nif.so
$(OUT)/terms_nif.so: $(wildcard $(HERE)/c_src/nif_terms/*.[ch])
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -O0 -Wno-unused-parameter -Wno-enum-conversion -o $@ $(filter %.c,$^)

subject: $(OUT)/stateful.so $(OUT)/stateful_nif.so
STATEFUL := $(wildcard $(HERE)/c_src/stateful/stateful.[ch])

$(OUT)/stateful.so: $(HERE)/c_src/stateful/as_typed.c $(STATEFUL) $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -O0 -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $(filter %.c,$^)

$(OUT)/stateful_nif.so: $(HERE)/c_src/stateful/as_nif.c $(STATEFUL)
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -O0 -Wno-unused-parameter -o $@ $(filter %.c,$^)

ifeq ($(shell uname -s),Linux)
subject: $(OUT)/attempts.so $(OUT)/attempts_nif.so $(OUT)/without
endif
ATTEMPTS := $(wildcard $(HERE)/c_src/sandbox/attempts.[ch])

$(OUT)/attempts.so: $(HERE)/c_src/sandbox/as_native.c $(ATTEMPTS) $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 -D_GNU_SOURCE $(CFLAGS) -O0 -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -I$(ROOT)/include -o $@ $(filter %.c,$^)

$(OUT)/attempts_nif.so: $(HERE)/c_src/sandbox/as_nif.c $(ATTEMPTS)
	@mkdir -p $(OUT)
	$(CC) $(NIF_CFLAGS) -D_GNU_SOURCE -O0 -o $@ $(filter %.c,$^)

$(OUT)/without: $(HERE)/c_src/sandbox/without.c
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 -Wall -Wextra -Werror -o $@ $<

subject: $(OUT)/callback.so
cxx: $(OUT)/callback_cxx.so

$(OUT)/callback.so: $(HERE)/c_src/callback/callback.c $(wildcard $(ROOT)/include/hermod/*.h)
	@mkdir -p $(OUT)
	$(CC) -std=gnu11 $(CFLAGS) -O0 -Wall -Wextra -pedantic -Werror -fPIC -shared -fvisibility=hidden -pthread -I$(ROOT)/include -o $@ $<

$(OUT)/callback_cxx.so: $(HERE)/c_src/callback/callback.cpp $(wildcard $(ROOT)/include/hermod/*.h*)
	@mkdir -p $(OUT)
	$(CXX) -std=c++17 -O0 -g1 -Wall -Wextra -pedantic -Werror -fPIC -shared -fvisibility=hidden -pthread -I$(ROOT)/include -o $@ $< \
	    -ffunction-sections -fdata-sections -static-libstdc++ -static-libgcc -Wl,--exclude-libs,ALL -Wl,--gc-sections
