/* The state of a DRBD 8.4 device, as /proc/drbd shows it (drivers/block/drbd/drbd_proc.c). */
#ifndef PORT_DRBD_STATUS_H
#define PORT_DRBD_STATUS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/base/str.h"

enum drbd_link {
    DRBD_UNCONFIGURED, /* there is no such device */
    DRBD_STANDALONE,
    DRBD_CONNECTING, /* also while a connection is being ended */
    DRBD_CONNECTED,
    DRBD_SYNC_SOURCE, /* from the exchange of bitmaps on, and while paused */
    DRBD_SYNC_TARGET,
};

enum drbd_disk {
    DRBD_DISKLESS, /* also Attaching, Negotiating and Failed */
    DRBD_INCONSISTENT,
    DRBD_OUTDATED,
    DRBD_UNKNOWN,
    DRBD_CONSISTENT,
    DRBD_UP_TO_DATE,
};

struct drbd_status {
    enum drbd_link link;
    enum drbd_disk disk, peer_disk;
    bool primary, peer_primary;
    bool suspended;
    int64_t out_of_sync_bytes;
};

static inline bool drbd_is_connected(const struct drbd_status *s)
{
    return s->link >= DRBD_CONNECTED;
}

static inline bool drbd_is_in_sync(const struct drbd_status *s)
{
    return s->link == DRBD_CONNECTED && s->disk == DRBD_UP_TO_DATE &&
           s->peer_disk == DRBD_UP_TO_DATE && !s->out_of_sync_bytes;
}

typedef void drbd_status_fn(void *ctx, uint32_t minor, const struct drbd_status *status);

/* Calls fn for each device; one that has neither a disk nor a connection is DRBD_STANDALONE.
 * -E_INVALID: the text is not of DRBD 8.4; fn may have been called for earlier devices. */
int drbd_status_each(struct str text, drbd_status_fn *fn, void *ctx, struct err *err) MUST_CHECK;
/* All zero if the text has no such device. */
int drbd_status_find(struct str text, uint32_t minor, struct drbd_status *ret_status,
                     struct err *err) MUST_CHECK;

#endif
