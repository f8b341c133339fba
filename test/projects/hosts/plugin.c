/* A plug-in whose open gives up while the name server is still silent. */
#include <hermod/client.h>

int plugin_open(void);

int plugin_open(void) {
    hm_client *client;
    struct hm_options options = HM_OPTIONS_INIT;
    options.cookie = "secret";
    options.setup_ms = 200;
    return hm_client_open("app@silent.invalid", &options, &client);
}
