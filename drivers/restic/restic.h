/*
 * The steps of a volume backup or restore, as runs of restic. They block, and are for the sandbox
 * (sandbox.h). lib/codec/restic_output.h has the tags of snapshots.
 */
#ifndef DRIVERS_RESTIC_RESTIC_H
#define DRIVERS_RESTIC_RESTIC_H

#include "lib/codec/json.h"

#define RESTIC_CA_FILE "ca.pem"  /* in the sandbox's work directory */
#define RESTIC_TARGET  "/target" /* a restore puts the snapshot's path below this */

struct restic_call {
    struct arena *arena;
    const char *program;
    const struct json *job;      /* the arguments of machine/init/operations/restic.h */
    const struct json *outbound; /* that section of keelson.yaml, or NULL */
    const char *path;            /* of the volume, in snapshots */
    int64_t keep_bytes;          /* must stay free of the disk that it writes to */
};

struct restic_result { /* texts need not be terminated */
    char snapshot[64], time[32], warning[512];
    int64_t size_bytes, added_bytes;
};

/* ctx is a restic_call, and result a zeroed restic_result. */

/* Removes stale locks, or creates the repository if there is none. */
int restic_open(const void *ctx, void *result, struct err *err) MUST_CHECK;
/* Writes an unfinished snapshot. */
int restic_backup(const void *ctx, void *result, struct err *err) MUST_CHECK;
/* Tags unfinished snapshots as backups. A failure to forget old ones is only a warning. */
int restic_commit(const void *ctx, void *result, struct err *err) MUST_CHECK;
/* Changes nothing in the repository. */
int restic_restore(const void *ctx, void *result, struct err *err) MUST_CHECK;

#endif
