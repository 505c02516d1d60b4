/*
 * Recovery with physical access, in the supervisor: passes the owner's recovery.pub to `keys`
 * without reading it. See lib/port/credentials.h.
 */
#ifndef INIT_RECOVERY_H
#define INIT_RECOVERY_H

#include "machine/init/supervisor.h"

/* Where the step config-esp leaves a copy of the boot partition's file. */
#define RECOVERY_COPY "/run/recovery.pub"

/* fd stays the caller's. */
void recovery_request(struct supervisor *s, int fd);
/* For the MSG_RECOVERY of `keys`: why the key was refused, or an empty text. */
struct str recovery_refusal(const struct imsg_in *m);

/* On the appliance. `keys` forgets the certificate when it restarts, as it does after a clock step,
 * so the key is offered again for an hour. */
struct recovery_offer {
    bool pending; /* fd is open */
    int fd;
    int64_t until_ms; /* 0: not certified yet */
};

/* Once the configuration is read, which is before any pod could write the copy. */
void recovery_offer_open(struct recovery_offer *r, const struct supervisor *s);
/* Whenever `keys` has started. */
void recovery_offer_send(struct recovery_offer *r, struct supervisor *s);
/* `keys` has certified it. True the first time. */
bool recovery_offer_accepted(struct recovery_offer *r, const struct supervisor *s);

#endif
