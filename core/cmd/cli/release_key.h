/* The owner's release key. Its private part stays in one file on the workstation. */
#ifndef CLI_RELEASE_KEY_H
#define CLI_RELEASE_KEY_H

#include <limits.h>

#include "cmd/cli/session.h"

#define RELEASE_KEY_FILE "release-key.pem"

struct release_key {
    char path[PATH_MAX];
    bool created;
    struct buf public_pem;
};

/* Reads the private or public key in `given`. If that is NULL, reads RELEASE_KEY_FILE in `dir` or
 * else in the working directory, or else creates it in `dir`. Never replaces a file. The caller
 * frees public_pem, also after a failure. A file that was not given and is unusable, such as an
 * encrypted key, causes a warning and leaves path and public_pem empty. */
int release_key_set_up(struct release_key *key, const char *given, const char *dir,
                       struct err *err) MUST_CHECK;
/* Gives a joining node's configuration the control plane's releases.keys, unless it has its own.
 * Prints a warning if they cannot be read. */
void release_keys_inherit(struct session *s, struct json *config);

#endif
