/* The role `tunnel`: carries the packets of the UDP tunnel, while the node has that open. */
#ifndef MAIN_TUNNEL_ROLE_H
#define MAIN_TUNNEL_ROLE_H

#include "lib/ipc/role_env.h"

int tunnel_role_run(struct role_env *env, struct err *err);

#endif
