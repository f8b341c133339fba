$(call fixture,forwarder.so,forwarder.c,$(NATIVE))
$(call fixture,oracle.so,oracle.c,$(NATIVE))
