/* What other controllers need to know about upgrades. */
#ifndef CTL_UPGRADE_UPGRADE_H
#define CTL_UPGRADE_UPGRADE_H

#include "lib/codec/json.h"

#define UPGRADES_PATH "/apis/machine.keelson.dev/v1alpha1/upgrades"
/* The annotation of a Node that the Upgrade controller has cordoned, for whatever purpose. */
#define UPGRADE_CORDON "machine.keelson.dev/cordoned-by-upgrade"

/* Whether this Upgrade has taken a node out of service, or is about to. */
bool upgrade_disrupts_nodes(const struct json *upgrade);

#endif
