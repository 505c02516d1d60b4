/* The store's limits, and what may still be created at its quota or on a full disk. */
#ifndef MAIN_CONTROL_STORE_LIMITS_H
#define MAIN_CONTROL_STORE_LIMITS_H

#include "controlplane/store/store.h"
#include "lib/ipc/role_env.h"

void store_limits_set(struct store_options *o, const struct role_env *env);

/* A store_alarm_fn for `keelson health`. */
void quota_report(void *api, bool reached, const char *message);

#endif
