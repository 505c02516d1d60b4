/* The actions of lib/port/deleted_volume.h on an open directory of volumes. They block. */
#ifndef DRIVERS_VOLUME_DELETED_H
#define DRIVERS_VOLUME_DELETED_H

#include "lib/base/buf.h"
#include "lib/port/deleted_volume.h"
#include "lib/port/disk_space.h"

struct deleted_volume_call {
    enum deleted_volume_action action;
    int dir_fd;
    const char *name; /* of the volume; unused by DELETED_VOLUME_LIST */
    struct str record;
    /* Of the tree `entry` in dir_fd. */
    void (*measure)(void *ctx, int dir_fd, const char *entry, int64_t ret_used[DISK_UNITS]);
    void *ctx;
    uint64_t *progress; /* counts the steps of long work; may be NULL */
};

/* Appends what the action lists to `fields`. */
int deleted_volume_perform(const struct deleted_volume_call *call, struct buf *fields,
                           struct err *err) MUST_CHECK;
/* DELETED_VOLUME_RESTORE. */
int deleted_volume_restore(int dir_fd, const char *name, struct err *err) MUST_CHECK;
/* Neither the volume exists, nor a deleted one that could be restored. */
bool deleted_volume_is_gone(int dir_fd, const char *name);
/* Hands what an interrupted restore or import has staged for the volume to the next listing, which
 * removes it. One rename. */
void deleted_volume_abandon_staging(int dir_fd, const char *name);
/* Sets deleted_count, and purging_count to the interrupted work that a listing completes. */
int deleted_volumes_count(int dir_fd, struct disk_space *space) MUST_CHECK;

#endif
