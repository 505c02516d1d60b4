/* See route_watch.h. */
#include "drivers/netif/route_watch.h"

#include <unistd.h>

#include "kernel-glue/netlink/owned.h"

static void receive(void *ctx, unsigned events)
{
    struct route_watch *w = ctx;
    (void)events;
    owned_news_read(w->news.fd, w->lost, w->ctx);
}

int route_watch_open(struct route_watch *w, struct loop *loop, struct err *err)
{
    int fd, rc = owned_news_open(&fd, err);
    loop_fd_init(&w->news, receive, w);
    if (rc == 0 && (rc = loop_fd_add(loop, &w->news, fd, POLL_IN)) < 0)
        close(fd);
    w->loop = rc == 0 ? loop : NULL;
    return rc;
}

void route_watch_close(struct route_watch *w)
{
    const int fd = w->news.fd;
    if (!w->loop)
        return;
    loop_fd_remove(w->loop, &w->news);
    close(fd);
}
