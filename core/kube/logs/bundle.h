/* Writes a support bundle: a gzip-compressed tar archive of text files, bounded in size. Pure. */
#ifndef LOGS_BUNDLE_H
#define LOGS_BUNDLE_H

#include "lib/base/buf.h"

/* Before compression. */
enum { BUNDLE_MAX_BYTES = 16 * 1024 * 1024, BUNDLE_FILE_MAX_BYTES = 2 * 1024 * 1024 };

struct deflate;

struct bundle {
    struct buf archive;
    struct deflate *gzip;
    struct buf notes;
    int64_t time_s;
    size_t size_bytes;
    int rc;
};

/* Failures are remembered, and bundle_finish returns the first. */
void bundle_init(struct bundle *b, int64_t time_s);
void bundle_done(struct bundle *b);

/* Adds support-bundle/NAME without credentials (redact.h). Of a file that exceeds a limit, the end
 * is kept. name has at most 80 bytes. */
void bundle_add(struct bundle *b, const char *name, struct str text);
/* Records why a file is missing or incomplete. */
void bundle_note(struct bundle *b, const char *name, const char *why);
/* Adds the notes as notes.txt, and completes b->archive. */
int bundle_finish(struct bundle *b, struct err *err) MUST_CHECK;

#endif
