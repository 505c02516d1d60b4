/*
 * Time zones by name, with their rules: TZif files (RFC 9636) of the time zone database. Where the files
 * are is not known here; whoever may read them hands that over as `struct zone_files`. UTC and the fixed
 * zones of Etc/ need no files.
 */
#ifndef CODEC_ZONE_H
#define CODEC_ZONE_H

#include "lib/base/arena.h"
#include "lib/base/buf.h"

struct zone; /* lives in the arena that it was read into */

struct zone_files {
    /* Appends the file of a zone whose name has the form of one. -E_NOT_FOUND: no zone has that name;
     * -E_UNSUPPORTED: there is no database here. */
    int (*read)(void *ctx, struct str name, struct buf *out);
    void *ctx;
};

enum { ZONE_FILE_BYTES = 64 * 1024 };

/* files: NULL or without read when there are none. -E_INVALID, worded as upstream's: no zone has that name;
 * -E_UNSUPPORTED: one may, and the message says what is missing here; -E_NOMEM. */
int zone_find(const struct zone_files *files, struct arena *a, struct str name, const struct zone **ret_zone,
              struct err *err) MUST_CHECK;

/* Seconds east of UTC at a time (Unix seconds); zone NULL: UTC. *ret_until_s, unless NULL: when that may
 * change next, INT64_MAX: never. */
int32_t zone_offset(const struct zone *zone, int64_t time_s, int64_t *ret_until_s);

/* The rules of a TZif file. -E_SYNTAX, -E_NOMEM. */
int zone_parse(struct arena *a, struct str file, const struct zone **ret_zone) MUST_CHECK;

#endif
