/*
 * The subresources reboot, shutdown and reset of a NodeMachine. A request is checked, and stored in
 * spec.power together with an Event that names its user. kube/machine_api/machine_power.h has the
 * phases.
 *
 * Without quorum, a reboot or shutdown is authorized and admitted by what this replica has, and
 * passed to the node (lib/port/repair.h). Nothing is stored, so nothing can take effect later.
 */
#ifndef API_MACHINE_POWER_H
#define API_MACHINE_POWER_H

#include "controlplane/api/write.h"

void power_handle(struct api_request *r);
/* For a request whose store_read has failed with rc. True, and it is marked, if it goes on. */
bool power_takes_without_quorum(struct api_request *r, int rc);
/* For such a request. A member that has restarted has only its last snapshot, whose bindings may
 * have been deleted since. Then this responds, unless the caller needs none. */
bool power_refuses_caller(struct api_request *r);

/* Shared with cluster_shutdown.c. */

/* Reads w->view from the body, which may be empty. Unknown fields are errors. A step. */
int power_read_body(struct write *w);
/* Sets spec.power of the NodeMachine to a new request of the write's user, and returns that. */
struct json *power_set_request(struct write *w, struct json *machine, const struct json *node,
                               const char *action, const char *id);
/* Adds the Event for the NodeMachine's spec.power to the write. */
int power_put_event(struct write *w, const struct json *machine) MUST_CHECK;
bool power_is_reachable(const struct json *node);

#endif
