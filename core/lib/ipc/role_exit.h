/*
 * How a role ends its own process; part of lib/ipc/role_env.h. The supervisor starts it again in
 * any case, and takes exit status 0 for a planned restart and any other for a failure.
 */
#ifndef LINK_ROLE_EXIT_H
#define LINK_ROLE_EXIT_H

#include "lib/ipc/role_env.h"

/* Stops the loop for a planned restart. The reason goes to the log and the console. */
void role_exit_restart(struct role_env *env, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The same for a failure that cannot be returned from the role's entry point. */
void role_exit_fail(struct role_env *env, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* The role has requested a restart, or was told to stop. */
bool role_exit_is_planned(const struct role_env *env);
/* The exit status, after the entry point has returned rc. A loop that has stopped without a plan
 * is a failure, except in a role that exits when it is idle. */
int role_exit_status(const struct role_env *env, int rc);

#endif
