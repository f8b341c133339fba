$(call fixture,far.so,far.c,$(NATIVE) -O0)
$(call fixture,machines.so,machines.c,$(NATIVE) -O0)
$(call fixture,machines_next.so,machines.c,$(NATIVE) -O0 -DNEXT_RELEASE)
$(call fixture,memory_nif.so,memory_nif.c,$(NIF))
$(call fixture,native.so,native.c,$(NATIVE))
$(call fixture,typed.so,typed/*.c,$(NATIVE) -pedantic)

# One library with typed functions, as its next release, and as a NIF library
$(call fixture,stateful.so,stateful/as_typed.c stateful/stateful.c,$(NATIVE) -O0)
$(call fixture,stateful_next.so,stateful/as_typed.c stateful/stateful.c,$(NATIVE) -O0 -DNEXT_BUILD)
$(call fixture,stateful_nif.so,stateful/as_nif.c stateful/stateful.c,$(NIF) -O0 -Wno-unused-parameter)

$(call borrow,callback.so probe_nif.so)
