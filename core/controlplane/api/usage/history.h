/*
 * Runs files.h on a thread, one job at a time, so that the event loop never waits for the disk.
 * The thread starts, and the directory is opened, with the first job.
 *
 *   table.h   rows and their keys    record.h  the stored format    files.h  retention, durability
 *   window.h  time windows           query.h   series and totals
 */
#ifndef API_USAGE_HISTORY_H
#define API_USAGE_HISTORY_H

#include "controlplane/api/usage/query.h"
#include "lib/loop/loop.h"
#include "lib/port/disk.h"

struct usage_directory {
    int (*open)(void *ctx, struct disk *ret_disk, struct err *err); /* on the thread; is retried */
    void *ctx;
};

struct usage_read {
    struct usage_query query;
    /* Runs once, from the loop, unless cancelled. The result is borrowed; if NULL, err says why. */
    void (*done)(void *ctx, const struct usage_result *result, const struct err *err);
    void *ctx;
    struct list link;
};

struct usage_history;

int usage_history_new(struct loop *loop, struct usage_directory directory,
                      struct usage_history **ret_history) MUST_CHECK;
void usage_history_free(struct usage_history *h); /* waits for the disk; accepts NULL */

void usage_history_add(struct usage_history *h, uint32_t minute, struct str rows); /* copies */
/* Why samples are being lost, or NULL. Changes are logged. */
const char *usage_history_failure(const struct usage_history *h);

void usage_history_read(struct usage_history *h, struct usage_read *read);
void usage_history_cancel(struct usage_history *h, struct usage_read *read); /* also after done */

#endif
