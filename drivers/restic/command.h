/* One run of restic in the sandbox. It ends when it is stuck (progress.h), when it would fill a
 * disk, or when its lane is stopped. These block. */
#ifndef DRIVERS_RESTIC_COMMAND_H
#define DRIVERS_RESTIC_COMMAND_H

#include "drivers/restic/intercept.h"
#include "drivers/restic/restic.h"

enum {
    RESTIC_MAX_IDS = 1000, /* in one command */
    RESTIC_MAX_WORDS = RESTIC_MAX_IDS + 24,
    RESTIC_MAX_OUTPUT_BYTES = 8 * 1024 * 1024,
    RESTIC_STUCK_S = 120,
    RESTIC_EXIT_INCOMPLETE = 3, /* of a backup: it has a snapshot, but not of all files */
};

struct restic_command {
    const struct restic_call *call;
    const char *argv[RESTIC_MAX_WORDS + 1];
    size_t count;

    /* The caller may set these. */
    int stuck_s;
    int disk_fd; /* of a disk that it must not fill; or -1 */
    struct restic_intercept *intercept;
    bool (*on_line)(void *ctx, struct str line); /* of standard error; false ends restic */
    void *ctx;
    struct restic_listing_reader *reader; /* takes standard output, of any size, for `output` */

    struct str output;
    struct str errors;   /* the first and the fatal lines of standard error, without retries */
    char complaint[400]; /* the last request that has failed, and why; "" once it has recovered */
};

/* Returns r. */
struct restic_command *restic_command_init(struct restic_command *r, const struct restic_call *c,
                                           const char *name);
void restic_command_add(struct restic_command *r, const char *prefix, const char *rest);

/* The exit status, or -E_*. Any result but 0 sets err. A stale lock is removed if it is in the way.
 */
int restic_command_run(struct restic_command *r, struct err *err) MUST_CHECK;
/* The same, but each exit status other than 0 is -E_*. */
int restic_command_must_run(struct restic_command *r, struct err *err) MUST_CHECK;
/* The same for commands that only warn of what they could not do. */
int restic_command_must_run_silently(struct restic_command *r, struct err *err) MUST_CHECK;
bool restic_command_says(const struct restic_command *r, const char *words);

/* As restic_output_version. -E_UNSUPPORTED: it is too old. */
int restic_command_version(const struct restic_call *c, int64_t *ret_version,
                           struct err *err) MUST_CHECK;

#endif
