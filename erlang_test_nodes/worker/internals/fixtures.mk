$(call borrow,stateful.so)
