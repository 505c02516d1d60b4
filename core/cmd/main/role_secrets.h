/* Gives a role's process its key for secret files (lib/port/secret_file.h), and encrypts the files
 * that it has: at its start, and when the node's stored format rises. */
#ifndef MAIN_ROLE_SECRETS_H
#define MAIN_ROLE_SECRETS_H

#include "lib/ipc/role_env.h"

struct role_secrets {
    struct role_env *env;
    int dir_fd; /* -1: there is nothing more to encrypt */
};

/* Before the role runs. *s must outlive its loop. */
int role_secrets_init(struct role_secrets *s, struct role_env *env, struct err *err) MUST_CHECK;

#endif
