/* The control role's client of the API through a front of its own machine: for what only fronts can fetch, as
 * figures of kubelets are. It acts as the service account horizontal-pod-autoscaler, and may do no more. */
#ifndef MAIN_OWN_FRONT_H
#define MAIN_OWN_FRONT_H

#include "kube/client/client.h"
#include "controlplane/keys/keys_client.h"

struct tls_context;

struct own_front {
    struct client client; /* without ops: not open */
    struct tls_context *tls;
};

/* If it is open already, it takes the renewed certificate. */
int own_front_open(struct own_front *f, struct role_env *env, const struct keys_identity *id, struct err *err) MUST_CHECK;
void own_front_close(struct own_front *f);

#endif
