/* Linux disables IPv6 on a link whose MTU is below 1280, and pods get the MTU of the default route.
 * This rule is not part of parsing: a stored configuration that breaks it must still boot. */
#ifndef CONFIG_CONFIG_MTU_H
#define CONFIG_CONFIG_MTU_H

#include "lib/ipc/cluster_net.h"

#define CONFIG_MTU_EXPECTED "expected an MTU of at least 1280, because pods have IPv6 addresses"

/* The `mtu` in a normalized configuration that is too small for the cluster's pods, or NULL. */
const struct json *config_mtu_too_small(const struct json *tree, const struct cluster_net *cluster);

#endif
