/* The configuration that the daemon gives its services if it has no options. */
#ifndef HM_TEST_SUPPORT_SERVICE_CONFIG_H
#define HM_TEST_SUPPORT_SERVICE_CONFIG_H

#include "node/options.h"
#include "services/services.h"

static inline struct service_config service_config_default(void) {
    struct hm_options node = HM_OPTIONS_INIT;
    node_options_fill(&node);
    return (struct service_config){.options = SERVICE_DEFAULTS, .output_high = node.output_high};
}

#endif
