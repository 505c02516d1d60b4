/*
 * Lists, reads and removes the files at a location, which pods may change meanwhile. Every step is
 * relative to an open directory, and follows no link. These block.
 */
#ifndef DRIVERS_REPAIR_FILES_H
#define DRIVERS_REPAIR_FILES_H

#include "drivers/repair/location.h"
#include "drivers/repair/pack.h"

/* A line of JSON for each entry of a directory, or for the file itself: {name, type, mode, uid,
 * gid, modified, sizeBytes, usedBytes, target}. usedBytes of a directory includes its content, and
 * is absent if that cannot be read. */
int files_list(const struct location *l, int out_fd, struct err *err) MUST_CHECK;

/* The content of a regular file, or the archive of a directory, which fills the report. */
int files_read(const struct location *l, int out_fd, struct pack_report *report,
               struct err *err) MUST_CHECK;

enum files_removal {
    FILES_REMOVE_ONE, /* a file or an empty directory */
    FILES_REMOVE_TREE,
    FILES_REMOVE_CONTENTS, /* the directory stays; nothing else is allowed for a root */
};
/* After a failure, a part may have been removed. */
int files_remove(const struct location *l, enum files_removal removal, struct err *err) MUST_CHECK;

#endif
