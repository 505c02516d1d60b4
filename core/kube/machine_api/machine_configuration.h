/* The state of the request in a NodeMachine's spec.configuration.
 * kube/machine_api/node_configuration.h has the phases. */
#ifndef PORT_MACHINE_CONFIGURATION_H
#define PORT_MACHINE_CONFIGURATION_H

#include "lib/codec/json.h"

/* What a boot for kernel.arguments may take, from PID 1's start, in addition to the request's
 * trialSeconds. */
enum { CONFIGURATION_BOOT_S = 300 };

bool node_configuration_is_rebooting(const struct json *status);
/* A request with `drain: Required` does not reboot its node. The node reports the reason Draining
 * instead, until the leader has drained it and set `drain: Done`. Whether it is waiting for that:
 */
bool node_configuration_awaits_drain(const struct json *machine);
/* Whether the node of this NodeMachine has a request that has neither ended nor expired. */
bool node_configuration_in_progress(const struct json *machine);
/* The phase in which its request has ended, or NULL. */
const char *node_configuration_outcome(const struct json *machine);
/* Whether an administrator has confirmed its request's firewall
 * (controlplane/api/machine/firewall.h), and whether the node is still waiting for that. */
bool node_configuration_has_confirmation(const struct json *machine);
bool node_configuration_awaits_confirmation(const struct json *machine);

#endif
