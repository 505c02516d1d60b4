/*
 * What remains of the control role when its replica shall go on alone: the API has said yes, the
 * role ends in good order, and the choice is written once the store is closed. The next start of the
 * role makes it so (store/survivor.h).
 */
#ifndef MAIN_RECOVERY_H
#define MAIN_RECOVERY_H

#include "lib/base/err.h"
#include "lib/ipc/role_env.h"

struct recovery {
    struct role_env *env;
    bool wanted;
    struct loop_timer stop;
};

void recovery_init(struct recovery *r, struct role_env *env);
int recovery_want(void *recovery); /* api_replicas.go_on_alone: the loop ends once that is answered */
/* After store_close: writes the choice, if it was made, into the directory of the store. */
void recovery_done(struct recovery *r, int dir);

#endif
