# Builds a standalone program, and a module for `hermod start --load`. Hermod must be installed.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g -Wall -Wextra

all: edit_distance edit_distance.so

edit_distance: edit_distance.c
	$(CC) $(CFLAGS) -o $@ $< $(shell $(PKG_CONFIG) --cflags --libs hermod)

# The module links no library. It gets Hermod's functions from the program that loads it.
edit_distance.so: edit_distance.c
	$(CC) $(CFLAGS) -o $@ $< $(shell $(PKG_CONFIG) --cflags --libs hermod-module)

clean:
	rm -f edit_distance edit_distance.so
.PHONY: all clean
