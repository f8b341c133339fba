/* A module that cannot start. With the argument "init", its server's init returns -1. Otherwise hermod_load returns the argument's number. */
#include <stdlib.h>

#include <hermod/native.h>

static int init(hm_process *self, void *argument) {
    (void)self;
    (void)argument;
    return -1;
}

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class store = {.module = "store", .init = init};
    static const struct hm_native entry = HM_SERVER("orders", store);
    return strcmp(argument, "init") == 0 ? hm_native_start(node, "", &entry) : (int)strtol(argument, NULL, 10);
}
