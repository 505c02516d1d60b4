/*
 * Writes a directory tree as an archive (lib/port/volume_archive.h), with owners, modes, times,
 * hard links, holes, and the extended attributes that unpack.h restores. It follows no link and
 * enters no mount. Its memory is bounded. It blocks.
 *
 * It goes on past what it cannot read, and lists that in the archive, which is then incomplete. The
 * unreadable parts of a file become zeros.
 */
#ifndef DRIVERS_REPAIR_PACK_H
#define DRIVERS_REPAIR_PACK_H

#include "lib/port/volume_archive.h"

enum {
    PACK_DEPTH_MAX = 500,
    /* Each failed read can take seconds, so a run of them skips twice as much each time, up to
       this. */
    PACK_SKIP_MAX_BYTES = 16 * 1024 * 1024,
    /* For the names of files whose other hard links are still to come. Past it, they are copied. */
    PACK_LINKS_MAX_BYTES = 32 * 1024 * 1024,
    PACK_REPORT_BYTES = 16 * 1024,
};

struct pack_report {
    struct volume_archive_notes notes;
    char errors[PACK_REPORT_BYTES]; /* the start of VOLUME_ARCHIVE_ERRORS */
};

/* Fails only if the directory itself cannot be opened, memory runs out or out_fd cannot be written.
 * What has been written then has no trailer. */
int pack_directory(int dir_fd, int out_fd, struct pack_report *ret_report,
                   struct err *err) MUST_CHECK;

#endif
