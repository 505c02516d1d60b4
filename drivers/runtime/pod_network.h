/*
 * Pod network set-up and teardown in the runtime: built in (drivers/netif) or by CNI plugins
 * (drivers/cni), and the secondary networks of `pods.networks`.
 */
#ifndef DRIVERS_RUNTIME_POD_NETWORK_H
#define DRIVERS_RUNTIME_POD_NETWORK_H

#include "drivers/runtime/engine_int.h"
#include "lib/codec/json.h"

/* With plugins, success comes with a line "UID REASON" for each CHECK that has failed since. */
void pod_network_setup(void *self, const struct runtime_network *n, runtime_done_fn *done,
                       void *ctx);

/* Gives a pod whose shim runs its links. *done and *ctx are replaced, and must be called once,
 * whatever this returns. If that is with success, plugins have their turn, and only then the shim
 * is written down: a pod whose making was cut short is found dead, and is recreated. */
int pod_network_begin(struct sandbox *p, struct str network_json, runtime_done_fn **done,
                      void **ctx, struct err *err) MUST_CHECK;
/* Restores the veth of a running pod, also one that was deleted. 1 if that was needed, else 0. */
int pod_network_restore(const struct sandbox *p, struct err *err) MUST_CHECK;
/* For a worker. The namespace is opened before the pod's processes are ended; -1: there is none. */
int pod_network_hold(const struct sandbox *p);
int pod_network_end(const struct sandbox *p, int namespace_fd, struct err *err) MUST_CHECK;

/* ---- secondary_networks.c ---- */
/* selections: [{"name", "ip"}]. Adds a line to `summary` for each link. */
int pod_network_join(struct sandbox *p, int namespace_fd, const struct json *selections,
                     struct buf *summary, struct err *err) MUST_CHECK;

#endif
