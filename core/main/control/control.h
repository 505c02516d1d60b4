/*
 * The role `control`: store, API, controllers and scheduler in one loop. Requests come from `front`
 * over a link; controllers and scheduler are in-process clients of the same API. Touches nothing
 * of the kernel, holds no key.
 */
#ifndef MAIN_CONTROL_H
#define MAIN_CONTROL_H

#include "link/role_env.h"

int control_run(struct role_env *env, struct err *err);

/* From which size on a cluster counts as large. */
struct control_thresholds {
    uint64_t standby_pods;  /* standby.h */
    uint64_t packing_bytes; /* store_packing.from_bytes */
};

/* The same in parts, for who turns env->loop himself (tests/sim/planes). */
struct control;
int control_new(struct role_env *env, struct control_thresholds large, struct control **ret_control,
                struct err *err) MUST_CHECK;
void control_free(struct control *c); /* accepts NULL */
/* Why it has stopped its loop; 0: it has not. */
int control_failure(const struct control *c, struct err *err) MUST_CHECK;

#endif
