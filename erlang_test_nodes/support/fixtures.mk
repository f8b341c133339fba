# Every folder gets these fixtures.

# The server under test, for `hermod start --load'
$(call fixture,subject.so,subject/*.c,$(NATIVE))

# A worker's library that misbehaves on request
$(call fixture,unruly.so,unruly/*.c,$(NATIVE))

# `link' makes the slow lines of netns.erl. `without' hides a feature of the kernel from a program.
ifeq ($(shell uname -s),Linux)
$(call fixture,link,link.c,$(NATIVE) -D_GNU_SOURCE)
$(call fixture,without,without.c,$(NATIVE) -O0)
endif
