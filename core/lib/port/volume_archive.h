/*
 * The archive of a directory tree: a pax archive that any tar reads, with two additions that tar
 * ignores. They tell a whole archive from a truncated, damaged or foreign one.
 *
 *   a global extended header     comment=keelson volume archive 1
 *   the entries, parents first, and tar's end mark
 *   a trailer of one block       "keelson CHANGED OMITTED UNLINKED sha256:HEX\n", then zeros
 *
 * The numbers are those of struct volume_archive_notes, and the digest covers all before it.
 *
 * An archive is incomplete if some of the tree could not be read. Its last entry is then the file
 * VOLUME_ARCHIVE_ERRORS, with a line "PATH: what is missing" for each case, and its trailer has
 * their number after UNLINKED. Release 0.3.0 refuses such an archive as damaged.
 */
#ifndef PORT_VOLUME_ARCHIVE_H
#define PORT_VOLUME_ARCHIVE_H

#include "lib/port/crypto.h"

#define VOLUME_ARCHIVE_ERRORS "keelson-read-errors.txt"

enum {
    VOLUME_ARCHIVE_HEADER_BYTES = 1024,
    VOLUME_ARCHIVE_TRAILER_BYTES = 512,
    VOLUME_ARCHIVE_ERRORS_MAX_BYTES = 8 * 1024 * 1024, /* further errors are only counted */
};

struct volume_archive_notes {
    uint64_t changed;  /* files that changed or vanished while they were read */
    uint64_t omitted;  /* sockets and mount points */
    uint64_t unlinked; /* hard links that are stored as copies */
    uint64_t errors;   /* files and directories that are missing, wholly or in part */
};

void volume_archive_put_header(struct buf *out);
/* hash: of all that has been written, including the end mark. */
void volume_archive_put_trailer(struct buf *out, struct sha256 *hash,
                                const struct volume_archive_notes *notes);

struct volume_archive_check {
    struct sha256 hash; /* of all but `last` */
    uint64_t size_bytes;
    char header[VOLUME_ARCHIVE_HEADER_BYTES];
    char last[VOLUME_ARCHIVE_TRAILER_BYTES];
    size_t last_bytes;
    bool allow_incomplete; /* the caller may set it after init */
};

void volume_archive_check_init(struct volume_archive_check *c);
/* -E_INVALID as soon as the bytes differ from the header. */
int volume_archive_check_feed(struct volume_archive_check *c, struct str bytes,
                              struct err *err) MUST_CHECK;
/* -E_INVALID: the archive is truncated, damaged or incomplete. */
int volume_archive_check_finish(struct volume_archive_check *c,
                                struct volume_archive_notes *ret_notes, struct err *err) MUST_CHECK;

#endif
