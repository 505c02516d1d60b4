/* Credentials for a registry, as the entries of a Docker configuration spell them. */
#ifndef PULL_LOGIN_H
#define PULL_LOGIN_H

#include "lib/codec/json.h"

struct pull_login {
    const char *username, *password, *identity_token; /* or NULL */
    size_t position; /* in the list that came with the pull, from 1; 0: it is not from there */
};

/* Parses a Docker configuration as Go does: of equal keys the last wins, and a byte that is not
 * UTF-8 is U+FFFD. The errors of json_parse. */
int pull_login_parse_config(struct arena *a, struct str text, struct json **ret_config) MUST_CHECK;
/* A member of a Docker configuration as Go finds it: the last of that name in any case, or NULL. */
const struct json *pull_login_member(const struct json *object, const char *name);

/* {"username","password"}, {"auth": both in base64} or {"identitytoken"}. The strings are the
 * entry's or the arena's. -E_BAD_REQUEST, -E_NOMEM. */
int pull_login_parse(struct arena *a, const struct json *entry, struct pull_login *ret_login,
                     struct err *err) MUST_CHECK;

#endif
