/*
 * The role `node`: kubelet (core/node) and service proxy (core/proxy). Changes nothing of the
 * kernel itself: it asks `runtime` over their link, and talks to the API over mutual TLS like the
 * node of any other machine.
 */
#ifndef MAIN_NODE_ROLE_H
#define MAIN_NODE_ROLE_H

#include "lib/ipc/role_env.h"

/* Before the process drops its privileges, since only root may read it. */
void node_role_read_system_uuid(void);
int node_role_run(struct role_env *env, struct err *err);

#endif
