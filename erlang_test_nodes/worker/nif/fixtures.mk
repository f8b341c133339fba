$(call fixture,probe_nif.so,probe_nif.c,$(NIF))
$(call fixture,replies_nif.so,replies_nif.c,$(NIF))
$(call fixture,terms_nif.so,nif_terms/*.c,$(NIF) -O0 -Wno-unused-parameter -Wno-enum-conversion)

# Libraries that cannot be loaded
$(foreach r,version symbol duplicate function size,$(call fixture,refused_$r.so,refused.c,$(NIF) -DREFUSED_$r))

$(call borrow,stateful_nif.so)
