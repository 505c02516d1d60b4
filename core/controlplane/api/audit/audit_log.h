/*
 * The audit log: one event per line in audit.log, which becomes audit.log.1 when it is full. A
 * thread writes the files, so that no request waits for the disk. They are not synced.
 *
 * The last annotation of each event is its cursor, "SEQUENCE-OFFSET-RUN". The sequence also counts
 * events that were dropped, so a gap shows a loss. OFFSET is where this text is in its file, and
 * RUN differs between processes. A cursor is therefore verified by one read, and needs no index
 * that a power cut or an older release could leave stale.
 *
 * A position counts bytes across rotations, and is valid only in this process.
 */
#ifndef API_AUDIT_AUDIT_LOG_H
#define API_AUDIT_AUDIT_LOG_H

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/port/disk.h"

enum {
    AUDIT_LOG_FILE_BYTES = 16 * 1024 * 1024,   /* by default */
    AUDIT_LOG_WAITING_BYTES = 4 * 1024 * 1024, /* in memory; then events are dropped */
    AUDIT_EVENT_BYTES = 2 * LIMIT_BODY_BYTES,
    AUDIT_CURSOR_BYTES = 64,
};

struct audit_cursor {
    uint64_t sequence, offset, run; /* sequence 0: none */
};

bool audit_cursor_parse(struct str text, struct audit_cursor *ret_cursor) MUST_CHECK;
/* Of the last event in `lines`. Those of releases up to 0.2 have none. */
struct audit_cursor audit_cursor_of(struct str lines);

struct audit_log;

struct audit_log_state {
    uint64_t begin, current, end; /* positions: audit.log.1, audit.log, and the end of that */
    uint64_t dropped;             /* events, by this process */
    int cause;                    /* -E_* of the last one; -E_BUSY: too many were waiting */
};

/* Takes disk over, on success. A partial last line is removed, and counts as dropped. */
int audit_log_new(struct disk disk, uint64_t file_bytes, uint32_t run, struct audit_log **ret,
                  struct err *err) MUST_CHECK;
void audit_log_free(struct audit_log *l); /* accepts NULL; writes what waits */

/* event: a JSON object whose last member is the object "annotations". Empty: there was no memory
 * for it, which counts as dropped. */
/* Returns true if it was dropped because `holder` (wire/holder.h) has most of the queue. */
bool audit_log_append(struct audit_log *l, const char *holder, struct str event);
struct audit_log_state audit_log_state(struct audit_log *l);
/* Appends between 1 and max_bytes. -E_NOT_FOUND: the position is not, or no longer, in the log. */
int audit_log_read(struct audit_log *l, uint64_t position, size_t max_bytes,
                   struct buf *out) MUST_CHECK;
/* The position after an event. -E_NOT_FOUND: it is not in the log. */
int audit_log_find(struct audit_log *l, struct audit_cursor cursor,
                   uint64_t *ret_position) MUST_CHECK;

/* The webhook's progress, kept in audit.sent. A crash or a full disk can leave an older one. */
void audit_log_set_sent(struct audit_log *l, struct audit_cursor cursor);
struct audit_cursor audit_log_sent(const struct audit_log *l);

#endif
