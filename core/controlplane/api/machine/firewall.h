/*
 * The API server's side of `firewall:`. A node that has new rules on trial reports
 * status.configuration.confirmFrom, and keeps them only once spec.configuration.confirmed names its
 * request. The server accepts that write only as proof that nobody is locked out:
 *
 *  1. It is an administrator's, from neither a node nor a pod, and from a CIDR of confirmFrom.
 *  2. Its connection was opened under the new rules.
 *  3. If the node serves the API, every node has renewed its Lease under them.
 *
 * So that no two machines' clocks are compared, 2 and 3 count from the first attempt that this
 * server sees. That attempt therefore gets a 409, and the client repeats it on a new connection.
 */
#ifndef API_MACHINE_FIREWALL_H
#define API_MACHINE_FIREWALL_H

#include "controlplane/api/write.h"

/* For a valid NodeConfiguration: adds errors and warnings about whom it would lock out. */
void firewall_check_configuration(struct write *w);
/* For every write of a NodeMachine. Nonzero: it has responded with a refusal. */
int firewall_check_confirmation(struct write *w) MUST_CHECK;
/* Whether an administrator has confirmed this NodeConfiguration's firewall on some node. No
 * worker's report counts as proof of that. Accepts NULL. */
bool firewall_is_confirmed(struct api *api, const struct json *configuration);

#endif
