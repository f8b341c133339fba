$(call fixture,comma.so,comma.c,$(NATIVE))
$(call fixture,ei.so,ei/*.c,$(NATIVE) -O0 -isystem $(ERL_INCLUDE),$(dir $(ERL_INCLUDE))lib/libei.a)
$(call fixture,failing.so,failing.c,$(NATIVE) -O0)
$(call fixture,leftover.so,leftover.c,$(NATIVE) -O0 $$(shell pkg-config --cflags libevent_core))
$(call borrow,terms_nif.so)

# These servers include the C blocks of a page.
$(call fixture,recipes.so,recipes.c,$(NATIVE) -O0 -I$(OUT)/objects)
$(OUT)/objects/recipes.so/c_api/c_src/recipes.c.o: $(OUT)/objects/serving_page.h
$(OUT)/objects/serving_page.h: docs/howto/serving.md
	@mkdir -p $(@D)
	awk '/^```/ { is_c = $$0 == "```c"; next } is_c' $< >$@
