$(call fixture,own_exports.so,own_exports.c,$(NATIVE))
