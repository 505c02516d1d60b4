/* The cluster CA as a lower bound for the clock: no certificate works before its notBefore. */
#ifndef KEYS_CLOCK_FLOOR_H
#define KEYS_CLOCK_FLOOR_H

#include "lib/ipc/role_env.h"

/* Sends MSG_CLOCK_FLOOR, on the appliance. The caller has authenticated the CA. */
void clock_floor_report(struct role_env *env, struct str ca_pem);

#endif
