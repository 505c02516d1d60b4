/*
 * Keeps a list of the machine's addresses current. It is read again shortly after a notification
 * that affects it, so that a burst costs one read, and after notifications were lost. A failed read
 * is logged and retried. Needs no privileges.
 */
#ifndef DRIVERS_NETIF_ADDRESS_WATCH_H
#define DRIVERS_NETIF_ADDRESS_WATCH_H

#include "kernel-glue/netlink/address_list.h"
#include "lib/loop/loop.h"

struct address_watch {
    struct address_list list;
    void (*changed)(void *ctx); /* the list has been read again */
    void *ctx;
    struct loop *loop; /* NULL: not open */
    struct loop_fd events;
    struct loop_timer timer;
    int fd;
};

/* Reads the list for the first time, without calling `changed`. */
int address_watch_open(struct address_watch *w, struct loop *loop, void (*changed)(void *ctx),
                       void *ctx, struct err *err) MUST_CHECK;
void address_watch_close(struct address_watch *w); /* accepts a zeroed one */

#endif
