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

#endif
