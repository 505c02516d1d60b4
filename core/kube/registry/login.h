/* Credentials for a registry, as the entries of a Docker configuration spell them. */
#ifndef PULL_LOGIN_H
#define PULL_LOGIN_H

#include "lib/codec/json.h"

struct pull_login {
    const char *username, *password, *identity_token; /* or NULL */
    size_t position; /* in the list that came with the pull, from 1; 0: it is not from there */
};

/* {"username","password"}, {"auth": both in base64} or {"identitytoken"}. The strings are the
 * entry's or the arena's. -E_BAD_REQUEST. */
int pull_login_parse(struct arena *a, const struct json *entry, struct pull_login *ret_login,
                     struct err *err) MUST_CHECK;

#endif
