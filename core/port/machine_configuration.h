/* The state of the request in a NodeMachine's spec.configuration. client/node_configuration.h has
 * the phases. */
#ifndef PORT_MACHINE_CONFIGURATION_H
#define PORT_MACHINE_CONFIGURATION_H

#include "codec/json.h"

/* Whether the node of this NodeMachine has a request that has neither ended nor expired. */
bool node_configuration_in_progress(const struct json *machine);
/* The phase in which its request has ended, or NULL. */
const char *node_configuration_outcome(const struct json *machine);

#endif
