/* What the files of `keelson upgrade` share, and `keelson health` uses. */
#ifndef CLI_UPGRADE_H
#define CLI_UPGRADE_H

#include "base/version.h"
#include "cli/session.h"

#define UPGRADES MACHINE_API "/upgrades"

bool upgrade_is_finished(const struct json *upgrade);
/* Of a list: the oldest Upgrade that is not finished, else the newest, else NULL. */
const struct json *upgrade_current(const struct json *list);
/* Shows progress until it has succeeded, or fails with its message. */
int upgrade_follow(struct session *s, const char *name, int64_t timeout_ms,
                   struct err *err) MUST_CHECK;

enum { RELEASE_FILES_MAX = 4 }; /* of one command, and images in one file */

struct release_claims {
    char version[VERSION_TEXT_BYTES];
    char architectures[RELEASE_FILES_MAX][16];
    size_t architecture_count;
};

/* Reads a release archive to its end, and returns what it claims to be. The nodes verify it. */
int release_file_read(int fd, struct release_claims *ret_file, struct err *err) MUST_CHECK;

#endif
