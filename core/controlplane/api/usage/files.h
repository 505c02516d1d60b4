/*
 * The files of usage history. Every call blocks on the disk.
 *
 * The file "HOUR.v1" holds the records (record.h) of one hour, counted from 1970. It has one for
 * each sampled minute, until compaction replaces it atomically by one record for the whole hour.
 * Another format must use another suffix. Other files are ignored, so a rollback only leaves a gap.
 *
 * 1. Files are compacted and deleted in the order of their creation (the sequence number), one for
 *    each new file. A wrong clock therefore expires no more than a correct one.
 * 2. A minute is written once. After the clock steps back, the earlier samples stay.
 * 3. A power cut loses at most the last USAGE_FLUSH_MINUTES samples, which wait in memory.
 * 4. A damaged record is a gap; the others of its file are still read.
 */
#ifndef API_USAGE_FILES_H
#define API_USAGE_FILES_H

#include "controlplane/api/usage/query.h"
#include "lib/port/disk.h"

enum {
    USAGE_FILES = USAGE_DAYS * 24 + 1,
    USAGE_MINUTE_FILES = 24 + 1,
    USAGE_FLUSH_MINUTES = 5,
    USAGE_SPARE_BYTES = 32 * 1024 * 1024, /* of free space, which is left to the store */
};

struct usage_files;

/* Takes the disk over, on failure too. */
int usage_files_open(struct disk disk, struct usage_files **ret_files) MUST_CHECK;
void usage_files_close(struct usage_files *f); /* writes what waits; accepts NULL */

/* rows: of usage_rows_write. They replace those of the previous call if the minute is the same.
 * An error means that samples are being lost, and is repeated until a write has succeeded. */
int usage_files_add(struct usage_files *f, uint32_t minute, struct str rows,
                    struct err *err) MUST_CHECK;
/* Adds the window's records to an initialised result. -E_NOMEM. */
int usage_files_query(struct usage_files *f, const struct usage_query *q,
                      struct usage_result *result) MUST_CHECK;

#endif
