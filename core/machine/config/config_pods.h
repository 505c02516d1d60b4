/* Checks of the keys below `pods` that a type and bounds cannot express. */
#ifndef CONFIG_CONFIG_PODS_H
#define CONFIG_CONFIG_PODS_H

#include "machine/config/config_keys.h"

bool config_cpus_ok(struct str text);
bool config_page_size_ok(struct str text);
/* Validates and defaults a list of Pods as the API server would. */
const char *config_check_static_pods(struct config_value *v);

#endif
