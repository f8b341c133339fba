$(call fixture,finisher.so,finisher.c,$(NATIVE))
$(call fixture,players.so,players.c,$(NATIVE))
$(call fixture,store.so,store.c,$(NATIVE))
