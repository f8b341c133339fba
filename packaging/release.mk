# Packages, archives, images and the checks that only a release needs. The Makefile includes this file, so run its targets at the root of the tree.
# README.md in this folder has the steps.

# ---- prebuilt programs ----

.PHONY: prebuilt check-prebuilt
prebuilt: ## [release] cross-build the programs of priv/ in build/prebuilt/; TARGET=x86_64-linux-musl for one
	@scripts/prebuilt $(TARGET)

# The macOS programs can be built here, but not run. An empty list means all targets.
BUILT_TARGETS = aarch64-macos x86_64-linux-gnu x86_64-linux-musl
check-prebuilt: all ## [release] cross-build for x86-64 Linux and aarch64-macos, or TARGET, and test an application with the result
	@scripts/bootstrap prebuilt
	@OLDER_SOURCES=1 scripts/prebuilt $(or $(TARGET),$(BUILT_TARGETS))
	@test/release/distribution/notices $(patsubst %,build/prebuilt/hermod-*-%.tar.gz,$(or $(TARGET),$(BUILT_TARGETS),*))
	@for target in $(or $(TARGET),x86_64-linux-gnu x86_64-linux-musl); do \
	    $(RUN_ENV) HERMOD_PREBUILT='$(abspath build/prebuilt)' TARGET=$$target test/projects/run test/release/prebuilt_archives || exit; done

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
	@MAKE='$(MAKE)' test/release/boards/run $(T)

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
	@test/release/distribution/hex || [ $$? -eq 77 ]

deb: ## [release] build hermod, libhermod0 and libhermod-dev for this Debian release, in build/deb/
	@scripts/bootstrap packages
	@packaging/deb

dist: ## [release] build the release archives in build/dist/: sources, and program and library for x86-64 Linux
	@packaging/dist

check-packages: $(PROGRAM) ## [release] build the deb and dist files; install, upgrade and remove them in minimal Debian roots; DEBIAN=trixie for one
	@scripts/bootstrap packages
	@test/release/distribution/dist
	@test/release/distribution/deb $(DEBIAN)
	@test/release/distribution/service $(PROGRAM)

check-containers: ## [release] build the image, and run it next to an iex container
	@scripts/bootstrap containers
	@test/release/distribution/containers

check-guest: ## [release] test the service, the image and a sandboxed release under systemd and Docker, in qemu; PART=node for one part
	@scripts/bootstrap guest
	@test/release/guest/run $(PART)

check-readme: ## [release] type the README's commands in minimal Debian 12, 13 and unstable; DEBIAN=trixie for one
	@for codename in $(or $(DEBIAN),bookworm trixie sid); do \
	    case $$codename in bookworm) machine=awkward ;; trixie) machine=shared ;; *) machine=plain ;; esac; \
	    test/release/distribution/readme $$codename $$machine || exit; done

.PHONY: check-old-debian check-other-linuxes
check-old-debian: ## [release] build and test on Debian 11, with glibc 2.31 and OpenSSL 1.1
	@test/release/distribution/old-debian

check-other-linuxes: ## [release] build the dependency on imitations of Ubuntu, Fedora and Alpine
	@test/release/distribution/other-linuxes

.PHONY: release-check
release-check: ## [release] run all checks that only a release needs, and give one verdict; run it again to resume
	@MAKEFLAGS= exec packaging/release-check

.PHONY: check-previous
check-previous: all priv ## [release] run the previous release's suites and examples with this tree, and nodes of both; PART=cluster, suites or examples for one part
	@scripts/bootstrap test
	@test/release/previous/run $(PART)
