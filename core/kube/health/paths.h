/*
 * What a Node reports of its path checks (node/kubelet/network/path_checks.h).
 *
 * Every failure goes into one condition, which release 0.3.0 also writes, with the reasons
 * HostFirewall*. A rollback therefore clears the failure and invalidates the annotation.
 */
#ifndef HEALTH_PATHS_H
#define HEALTH_PATHS_H

#include "lib/codec/json.h"

#define HEALTH_PATHS_CONDITION "PodForwardingReady"
#define HEALTH_FIREWALL_BLOCKS "HostFirewallBlocksPods"
#define HEALTH_FIREWALL_ALLOWS "HostFirewallAllowsPods"
/* {addresses, mtu, tunnelPort, working}: how other nodes check it, and the names of the paths that
 * work. Other releases read it: members may be added but not changed. */
#define HEALTH_PATHS_ANNOTATION "machine.keelson.dev/path-checks"

/* The other paths are "node/NAME" and "node/NAME/ipv6". */
#define HEALTH_PATH_DNS "dns"
#define HEALTH_PATH_API "api"

/* The condition, if it is a result of path checks; else NULL. */
const struct json *health_paths_condition(const struct json *node);
/* The annotation, decoded. NULL if it is absent, malformed or out of date. */
struct json *health_paths_record(struct arena *a, const struct json *node);

#endif
