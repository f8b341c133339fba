# Makes priv/native.so, which hermod:child_spec/1 loads, of the C and C++ files of an application that rebar3 builds. Its c_src/Makefile is one line:
#
#     include ../_build/default/lib/hermod/priv/native.mk
#
# and rebar.config has {pre_hooks, [{compile, "make -C c_src"}, {clean, "make -C c_src clean"}]}. Before that line, or on make's command line,
# CFLAGS, CXXFLAGS, LDFLAGS and LDLIBS (-lvips) may be set.

quote = '$(subst ','\'',$1)'
# Where the file really is: Gleam links priv/ into its build folder, and nothing else. The shell looks for it, since make splits a path at its spaces.
HERMOD := $(shell file=$(call quote,$(MAKEFILE_LIST)); \
	while [ ! -f "$$file" ] && rest=$$(expr "x$$file" : '[^ ]* \(.*\)'); do file=$$rest; done; cd -P "$$(dirname "$$file")/.." && pwd)
CFLAGS ?= -O2 -g -Wall -Wextra
CXXFLAGS ?= $(CFLAGS)

NATIVE := ../priv/native.so
SOURCES := $(wildcard *.c *.cc *.cpp *.cxx)
HAS_CXX := $(filter-out %.c,$(SOURCES))
OBJECTS := $(SOURCES:%=.objects/%.o)
FLAGS = -fPIC -MMD -MP -I$(call quote,$(HERMOD)/include)

# Programs have the names of Hermod, which a Mac's linker has to be told; elsewhere the C++ library goes with the code.
MAC := $(filter Darwin,$(shell uname))
SHARED := -shared $(if $(MAC),-undefined dynamic_lookup,$(if $(HAS_CXX),-static-libstdc++ -static-libgcc))

# Another name and then this one: a program that has the old file mapped goes on.
$(NATIVE): $(OBJECTS)
	@mkdir -p $(@D)
	$(if $(HAS_CXX),$(CXX),$(CC)) $(SHARED) $(LDFLAGS) -o $@.new $^ $(LDLIBS)
	@mv $@.new $@

.objects/%.c.o: %.c
	@mkdir -p $(@D)
	$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

.objects/%.o: %
	@mkdir -p $(@D)
	$(CXX) $(FLAGS) $(CXXFLAGS) -c -o $@ $<

.PHONY: clean
clean:
	rm -rf .objects $(NATIVE)

-include $(OBJECTS:%.o=%.d)
