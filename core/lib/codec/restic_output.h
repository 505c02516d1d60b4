/* What restic 0.14 and later prints, and which of its snapshots to restore or forget. No I/O. */
#ifndef CODEC_RESTIC_OUTPUT_H
#define CODEC_RESTIC_OUTPUT_H

#include "lib/codec/json.h"

/* A snapshot is first tagged UNFINISHED, CLUSTER and VOLUME. Once it is known that its source was
 * intact to the end, BACKUP, TIME and perhaps the last two replace UNFINISHED. The snapshot's own
 * time is the moment of its data. */
#define RESTIC_TAG_UNFINISHED "unfinished"
#define RESTIC_TAG_CLUSTER    "cluster="
#define RESTIC_TAG_VOLUME     "volume=" /* the PersistentVolume */
#define RESTIC_TAG_BACKUP     "backup="
#define RESTIC_TAG_TIME       "time="      /* of the Backup's file, RFC 3339 in UTC */
#define RESTIC_TAG_INCOMPLETE "incomplete" /* some files were unreadable */
#define RESTIC_TAG_RETRY      "retry"      /* an earlier attempt for that file has failed */

/* Hexadecimal, short or long. */
bool restic_is_snapshot_id(struct str text);
/* 14 for "restic 0.14.0 compiled with ...", and 100 more for each major version. 0: unknown. */
int64_t restic_output_version(struct str text);
/* The cause of a failure as one line, in the arena, from standard error. It may be empty. */
struct str restic_output_error(struct arena *a, struct str text);
/* The summary of `backup --json`, if it names a snapshot; or NULL. */
const struct json *restic_output_summary(struct arena *a, struct str text);

/* The functions below take the array of `snapshots --json`. */

/* The rest of the tag with that prefix, or "". */
struct str restic_snapshot_tag(const struct json *snapshot, const char *prefix);

bool restic_snapshot_is_incomplete(const struct json *snapshot);

struct restic_selection {
    struct str backup, path;
    struct str max_time; /* empty: any */
    bool allow_late;     /* max_time limits only the tag, and not the data */
};

/* The newest snapshot of the selection, of any cluster. Its data is not later than max_time, unless
 * that is its tag, and it is the first attempt and began within an hour. -E_NOT_FOUND with a
 * message for the owner. */
int restic_snapshots_find(const struct json *snapshots, const struct restic_selection *s,
                          const struct json **ret_snapshot, struct err *err) MUST_CHECK;
/* An array of the IDs to forget: of that cluster only, those that are unfinished, and those of the
 * Backup that are not from the newest `keep` times of their path. NULL: out of memory. */
struct json *restic_snapshots_expired(struct arena *a, const struct json *snapshots,
                                      struct str cluster, struct str backup, int64_t keep);

#endif
