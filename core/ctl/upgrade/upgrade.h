/* What other controllers need to know about upgrades. */
#ifndef CTL_UPGRADE_UPGRADE_H
#define CTL_UPGRADE_UPGRADE_H

#include "codec/json.h"

#define UPGRADES_PATH "/apis/machine.keelson.dev/v1alpha1/upgrades"
/* The annotation of a Node that an Upgrade has cordoned. */
#define UPGRADE_CORDON "machine.keelson.dev/cordoned-by-upgrade"

/* Whether this Upgrade has taken a node out of service, or is about to. While any has, no other
 * rollout may start on a node. */
bool upgrade_disrupts_nodes(const struct json *upgrade);

struct ctl_replicas;
/* NULL if a quorum can count on this member; otherwise why not, as in "is not connected". */
const char *upgrade_member_problem(const struct ctl_replicas *r, uint64_t id);

#endif
