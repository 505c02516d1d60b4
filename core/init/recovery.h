/*
 * Recovery with physical access, in the supervisor: passes the owner's recovery.pub to `keys`
 * without reading it. See port/credentials.h.
 */
#ifndef INIT_RECOVERY_H
#define INIT_RECOVERY_H

#include "init/supervisor.h"

/* Where the step config-esp leaves a copy of the boot partition's file. */
#define RECOVERY_COPY "/run/recovery.pub"

/* fd stays the caller's. */
void recovery_request(struct supervisor *s, int fd);
/* For the MSG_RECOVERY of `keys`: why the key was refused, or an empty text. */
struct str recovery_refusal(const struct imsg_in *m);

#endif
