/*
 * Checks that the archive of an import is whole. Keelson's own (volume_archive.h) must have its
 * digest. Any other tar archive must have an entry, its end mark, and only zeros after that, so a
 * damaged header does not turn one of ours into an ordinary one.
 */
#ifndef PORT_VOLUME_IMPORT_H
#define PORT_VOLUME_IMPORT_H

#include "lib/codec/archive/tar.h"
#include "lib/port/volume_archive.h"

enum { VOLUME_IMPORT_STRIP_MAX = 100 };

struct volume_import {
    struct volume_archive_check own;
    bool ordinary;
    struct tar *tar; /* the caller's */
};

void volume_import_init(struct volume_import *i, struct tar *tar, bool allow_incomplete);
/* Passes the decompressed bytes on to the reader. */
int volume_import_feed(struct volume_import *i, struct str bytes, struct err *err) MUST_CHECK;
/* In place of tar_finish. */
int volume_import_finish(struct volume_import *i, struct err *err) MUST_CHECK;

/* The number of leading path components to drop; 0 for empty text. -E_INVALID. */
int volume_import_parse_strip(struct str text, unsigned *ret_count, struct err *err) MUST_CHECK;

#endif
