/* The stored CertificateRevocations and the names of the control plane nodes (node_names.h) as a
 * list, which is rebuilt when one of them changes. */
#ifndef API_AUTH_REVOCATIONS_H
#define API_AUTH_REVOCATIONS_H

#include "controlplane/api/request.h"
#include "lib/net/revocation_list.h"

#define REVOCATIONS_KEY     "/machine.keelson.dev/certificaterevocations/"
#define REVOCATIONS_KEY_END "/machine.keelson.dev/certificaterevocations0"

int revocations_new(struct api *api) MUST_CHECK;
void revocations_free(struct api *api);
void revocations_tick(struct api *api);

/* Valid until the store changes. NULL: out of memory. */
const struct revocation_list *revocations_current(struct api *api);
/* A member restarts from its last snapshot, and applies the rest of its log only once there is a
 * leader. Until then its store may lack what it had already enforced, so the list also has the
 * revocations in that log. */
bool revocations_are_replaying(const struct api *api);
/* A step (request.h): 401 if the request's client certificate is revoked. */
int revocations_check(struct api_request *r);

#endif
