/* See address_watch.h. */
#include "drivers/netif/address_watch.h"

#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"
#include "lib/base/log.h"

enum { BURST_MS = 500, RETRY_MS = 5000 };

static void read_soon(struct address_watch *w)
{
    if (!loop_timer_armed(&w->timer))
        loop_timer_set(w->loop, &w->timer, BURST_MS);
}

static void take_event(void *ctx, uint16_t type, uint32_t sender, struct str payload)
{
    struct address_watch *w = ctx;
    (void)sender;
    if (!loop_timer_armed(&w->timer) && address_list_is_affected(&w->list, type, payload))
        read_soon(w);
}

static void readable(void *ctx, unsigned events)
{
    struct address_watch *w = ctx;
    (void)events;
    if (!netlink_read_events(w->fd, take_event, w))
        read_soon(w);
}

static void note_event(void *any, uint16_t type, uint32_t sender, struct str payload)
{
    (void)type, (void)sender, (void)payload;
    *(bool *)any = true;
}

/* Any change during a dump, even of a pod's link, can make the kernel skip an entry. */
static int read_list(struct address_watch *w, struct err *err)
{
    bool interrupted = false;
    const int rc = address_list_read(&w->list, err);
    if (!netlink_read_events(w->fd, note_event, &interrupted) || interrupted)
        read_soon(w);
    return rc;
}

static void refresh(void *ctx)
{
    struct address_watch *w = ctx;
    struct err err = {0};
    if (read_list(w, &err) == 0) {
        w->changed(w->ctx);
        return;
    }
    log_err("%s; retrying in %d s", err.text, RETRY_MS / 1000);
    loop_timer_set(w->loop, &w->timer, RETRY_MS);
}

int address_watch_open(struct address_watch *w, struct loop *loop, void (*changed)(void *ctx),
                       void *ctx, struct err *err)
{
    int fd, rc = address_events_open(&fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "watch the machine's addresses");
    *w = (struct address_watch){.changed = changed, .ctx = ctx, .loop = loop, .fd = fd};
    address_list_init(&w->list);
    loop_fd_init(&w->events, readable, w);
    loop_timer_init(&w->timer, refresh, w);
    rc = loop_fd_add(loop, &w->events, fd, POLL_IN);
    rc = rc < 0 ? err_set(err, -rc, "watch the machine's addresses: %s", err_text(rc))
                : read_list(w, err);
    if (rc < 0)
        address_watch_close(w);
    return rc;
}

void address_watch_close(struct address_watch *w)
{
    if (!w->loop)
        return;
    loop_timer_cancel(w->loop, &w->timer);
    loop_fd_remove(w->loop, &w->events);
    close(w->fd);
    address_list_done(&w->list);
    w->loop = NULL;
}
