/* The process `keys`: runs the keys service (controlplane/keys/server/keys_server.h) with the TPM.
 */
#ifndef MAIN_KEYS_ROLE_H
#define MAIN_KEYS_ROLE_H

#include "lib/ipc/role_env.h"

int keys_run(struct role_env *env, struct err *err);

#endif
