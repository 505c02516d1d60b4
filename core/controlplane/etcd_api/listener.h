/* Serves the store's etcd API on the socket that the supervisor has bound for it. */
#ifndef ETCD_API_LISTENER_H
#define ETCD_API_LISTENER_H

#include "controlplane/etcd_api/etcd.h"
#include "lib/ipc/role_env.h"

/* Without such a socket, it succeeds and leaves *ret_etcd as it is. */
int etcd_listener_open(struct role_env *env, struct store *store, struct etcd **ret_etcd,
                       struct err *err) MUST_CHECK;

#endif
