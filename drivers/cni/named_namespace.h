/*
 * Pods' network namespaces as mounts in /run/netns, where `ip netns` and the agents of network
 * plugins look for them. A name keeps its namespace alive, so it is removed when the pod's shim
 * ends.
 */
#ifndef DRIVERS_CNI_NAMED_NAMESPACE_H
#define DRIVERS_CNI_NAMED_NAMESPACE_H

#include "lib/base/str.h"

#define NAMED_NAMESPACE_DIR    "/run/netns"
#define NAMED_NAMESPACE_PREFIX "keelson-" /* the pod's UID follows */

/* Makes the directory a shared mount, as `ip netns add` does. If that did so later, it would cover
 * the names, and they could not be removed. */
int named_namespaces_prepare(struct err *err) MUST_CHECK;
/* Replaces a name of another namespace. */
int named_namespace_add(const char *uid, int namespace_fd, struct err *err) MUST_CHECK;
/* 0 if there is none. */
int named_namespace_remove(const char *uid, struct err *err) MUST_CHECK;
/* Removes the names of all pods, except those that `keeps` (or NULL) selects. */
int named_namespaces_prune(bool (*keeps)(void *ctx, const char *uid), void *ctx,
                           struct err *err) MUST_CHECK;
/* Removes the names of all pods, and undoes named_namespaces_prepare unless other names remain. */
int named_namespaces_clean_up(struct err *err) MUST_CHECK;

#endif
