/*
 * The steps of a volume job, as runs of restic. They block, and are for the sandbox (sandbox.h).
 * lib/codec/restic_snapshots.h says what the snapshots mean.
 */
#ifndef DRIVERS_RESTIC_RESTIC_H
#define DRIVERS_RESTIC_RESTIC_H

#include "drivers/restic/lane.h"
#include "drivers/restic/watchdog.h"
#include "lib/codec/restic_listing.h"

#define RESTIC_CA_FILE RESTIC_LANE_TEMPORARY "/ca.pem" /* in the sandbox's work directory */
#define RESTIC_TARGET  "/target"                       /* a restore puts its paths below this */

enum { RESTIC_POINTS_MAX_BYTES = 4 * 1000 * 1000 };

struct restic_call {
    struct arena *arena;
    struct restic_watchdog *watchdog;
    const char *program;
    const struct json *job;      /* the arguments of machine/init/operations/restic.h */
    const struct json *outbound; /* that section of keelson.yaml, or NULL */
    const char *path;            /* of the volume, in snapshots */
    int64_t keep_bytes;          /* must stay free of the disk that it writes to */
    int unrepaired;              /* as the last verification of the repository has returned it */
};

struct restic_result { /* texts need not be terminated */
    char snapshot[64], warning[768];
    int64_t size_bytes, added_bytes;
    int damaged;
    int was_pruned; /* a restore has failed, and data was moved or deleted meanwhile */
    int unrepaired; /* 0, or which 256th of the data has a corrupt pack that is still in use */
};

/* `result` is zeroed. */
typedef int restic_step_fn(const struct restic_call *c, struct restic_result *result,
                           struct err *err);

/* Removes stale locks, or creates the repository if there is none. */
restic_step_fn restic_open;
/* Writes an unfinished snapshot. The exchange file has its supplement (supplement.h). */
restic_step_fn restic_backup;
restic_step_fn restic_commit;
restic_step_fn restic_expire;
restic_step_fn restic_verify;

/* For verify.c. Replaces what the listing has, which begins zeroed. option and value: a filter, or
 * empty. -E_LIMIT: there are too many. */
int restic_list_snapshots(const struct restic_call *c, const char *option, const char *value,
                          struct restic_result *result, struct restic_listing *l,
                          struct err *err) MUST_CHECK;

/* These change nothing in the repository, and take no lock, so that neither a stuck backup nor a
 * full target holds them up. They write the claim's points as JSON, or the snapshot's supplement,
 * to the exchange file. */
restic_step_fn restic_list;
restic_step_fn restic_restore;

#endif
