/*
 * Applies the `manifests` of a control plane node's configuration, by server-side apply.
 *
 * Each object is applied once per content of its manifest, by whichever node gets to it first, and
 * never deleted. The Secret kube-system/keelson-manifest-NAME is the record of that. Under the hash
 * of each content it has "applied", or a digit for each object: 1 once it is applied. Under `error`
 * it has the API's message, which events and the log omit because it can quote a secret.
 *
 *   for each manifest: read its record --> apply each missing object --> write the record
 *
 * This pass is repeated with back-off until nothing is missing. An object that fails does not hold
 * up the others, so their order does not matter.
 */
#ifndef MANIFESTS_MANIFESTS_H
#define MANIFESTS_MANIFESTS_H

#include "controlplane/api/api.h"
#include "lib/ipc/role_env.h"

struct manifests;

/* Takes over role_env_on_message. NULL: there are no manifests, or a failure was logged. */
struct manifests *manifests_start(struct role_env *env, struct api *api);
/* Before the API is freed. Accepts NULL. */
void manifests_free(struct manifests *m);

#endif
