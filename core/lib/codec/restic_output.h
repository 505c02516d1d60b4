/* What restic 0.14 and later prints. No I/O. */
#ifndef CODEC_RESTIC_OUTPUT_H
#define CODEC_RESTIC_OUTPUT_H

#include "lib/codec/json.h"

/* Hexadecimal, short or long. */
bool restic_is_snapshot_id(struct str text);
/* 14 for "restic 0.14.0 compiled with ...", and 100 more for each major version. 0: unknown. */
int64_t restic_output_version(struct str text);
/* The cause of a failure as one line, in the arena, from standard error. It may be empty. */
struct str restic_output_error(struct arena *a, struct str text);
/* The summary of `backup --json`, if it names a snapshot; or NULL. */
const struct json *restic_output_summary(struct arena *a, struct str text);

/* The functions below take one line of standard error. Their results point into it. */

struct restic_request {
    enum restic_outcome {
        RESTIC_NO_REQUEST, /* the line is about something else */
        RESTIC_REQUEST_IS_RETRIED,
        RESTIC_REQUEST_HAS_FAILED,
        RESTIC_REQUEST_HAS_RECOVERED,
    } outcome;
    struct str name;  /* such as "Save(<data/0123456789>)" */
    struct str cause; /* with what the server has said */
};

/* What it reports of a request to the target. */
struct restic_request restic_output_request(struct str line);

enum restic_damage {
    RESTIC_NO_DAMAGE, /* also if something could not be read */
    RESTIC_LOST_PACK, /* missing or truncated */
    RESTIC_CORRUPT_PACK,
    RESTIC_CORRUPT_INDEX,
    RESTIC_CORRUPT_SNAPSHOT,
    RESTIC_CORRUPT_BLOB, /* in a pack that the line does not name */
    RESTIC_MISSING_BLOB, /* the index does not have it */
    RESTIC_DAMAGE__COUNT
};

/* ret_id: the whole ID of a pack, the first 10 digits of a snapshot's, or else "". */
enum restic_damage restic_output_damage(struct str line, struct str *ret_id);

#endif
