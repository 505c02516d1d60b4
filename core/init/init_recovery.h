/* PID 1: has `keys` certify the boot partition's recovery.pub, and then removes that file. */
#ifndef INIT_INIT_RECOVERY_H
#define INIT_INIT_RECOVERY_H

#include "link/imsg.h"

struct init;

struct init_recovery {
    bool pending; /* fd is open */
    int fd;
    int64_t until_ms; /* of the offer; 0: not certified yet */
};

/* Once the configuration is read, which is before any pod could write the copy. */
void init_recovery_take(struct init *i);
/* Whenever `keys` has started. It forgets the certificate, and restarts if the clock is stepped. */
void init_recovery_offer(struct init *i);
void init_recovery_message(struct init *i, const struct imsg_in *m);

#endif
