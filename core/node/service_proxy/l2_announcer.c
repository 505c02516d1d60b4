/* See l2_announcer.h. */
#include "node/service_proxy/l2_announcer.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/net/announcer.h"

enum { RETRY_MS = 2000, READS_MAX = 256, FRAME_BYTES = 1514 };

struct l2_announcer {
    const struct proxy_options *o;
    struct loop *loop;
    struct proxy_link link;
    struct announcer announcer;
    int fd; /* -1: none */
    struct loop_fd watch;
    struct loop_timer timer;
    bool broken; /* the socket: its link went down, or away */
};

static void send_frame(void *ctx, struct str frame)
{
    struct l2_announcer *s = ctx;
    if (s->o->net.ops->write(s->o->net.ctx, s->fd, frame.p, frame.n) < 0) /* others follow */
        log_debug("a frame on %s is lost", s->link.name);
}

static void close_socket(struct l2_announcer *s)
{
    if (s->fd < 0)
        return;
    loop_fd_remove(s->loop, &s->watch);
    s->o->net.ops->close(s->o->net.ctx, s->fd);
    s->fd = -1;
    s->broken = false;
}

static void hear(void *ctx, unsigned events)
{
    struct l2_announcer *s = ctx;
    char frame[FRAME_BYTES];
    ssize_t n = 0;
    (void)events;
    for (int i = 0;
         i < READS_MAX && (n = s->o->net.ops->read(s->o->net.ctx, s->fd, frame, sizeof frame)) > 0;
         i++)
        announcer_hear(&s->announcer, str_make(frame, (size_t)n), loop_now_ms(s->loop));
    s->broken |= n < 0 && n != -E_AGAIN;
}

static void opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *streams)
{
    struct l2_announcer *s = ctx;
    if (r->rc < 0) {
        log_err("addresses of load balancers are not announced on %s: %s", s->link.name,
                r->message);
    } else if (s->fd >= 0 || loop_fd_add(s->loop, &s->watch, streams->out, POLL_IN) < 0) {
        s->o->net.ops->close(s->o->net.ctx, streams->out);
    } else {
        s->fd = streams->out;
        announcer_restart(&s->announcer, loop_now_ms(s->loop));
        loop_timer_set(s->loop, &s->timer, 0);
    }
}

static void step(void *ctx)
{
    struct l2_announcer *s = ctx;
    if (!s->announcer.addresses.count) {
        close_socket(s);
    } else if (s->broken) {
        close_socket(s);
        loop_timer_set(s->loop, &s->timer, RETRY_MS);
    } else if (s->fd < 0) {
        loop_timer_set(s->loop, &s->timer, RETRY_MS);
        s->o->runtime->ops->announcer_open(s->o->runtime->self, s->link.name, opened, s);
    } else {
        hear(s, POLL_IN); /* if this process was held up, the others were not silent */
        loop_timer_set(s->loop, &s->timer, announcer_step(&s->announcer, loop_now_ms(s->loop)));
    }
}

int l2_announcer_offer(struct map *l2_announcers, const struct proxy_options *o,
                       const struct net_addr *addr, struct l2_announcer **ret_l2_announcer,
                       int *ret_group_fd)
{
    struct proxy_link link;
    if (!o->link_of(addr, &link))
        return -E_NOT_FOUND;
    char key[1 + sizeof link.name] = {(char)addr->family};
    STR_MUST_COPY(key + 1, sizeof link.name, str_of(link.name));
    struct l2_announcer *s = map_get(l2_announcers, str_of(key));
    if (!s) {
        s = mem_alloc(sizeof *s);
        if (!s || map_set(l2_announcers, str_of(key), s, NULL) < 0) {
            mem_free(s);
            return -E_NOMEM;
        }
        *s = (struct l2_announcer){
            .o = o,
            .loop = o->client->loop,
            .link = link,
            .announcer = {.ipv6 = addr->family == 6, .send = send_frame, .ctx = s},
            .fd = -1};
        loop_fd_init(&s->watch, hear, s);
        loop_timer_init(&s->timer, step, s);
    }
    memcpy(s->announcer.mac, link.mac, sizeof link.mac);
    int rc = announcer_add(&s->announcer, addr, loop_now_ms(s->loop));
    if (rc < 0)
        return rc;
    if (!loop_timer_armed(&s->timer))
        loop_timer_set(s->loop, &s->timer, 0);
    /* Cards, and switches that snoop, let only those groups through that somebody has joined. */
    const struct net_addr group = neighbor_group(addr);
    *ret_group_fd = -1;
    if (addr->family == 6 && (rc = o->join(&group, link.index, ret_group_fd)) < 0)
        log_err("neighbour solicitations on %s may be missed: %s", link.name, err_text(rc));
    *ret_l2_announcer = s;
    return 0;
}

void l2_announcer_withdraw(struct l2_announcer *s, const struct net_addr *addr, int group_fd)
{
    if (group_fd >= 0)
        s->o->net.ops->close(s->o->net.ctx, group_fd);
    announcer_remove(&s->announcer, addr);
}

void l2_announcer_free(void *l2_announcer)
{
    struct l2_announcer *s = l2_announcer;
    loop_timer_cancel(s->loop, &s->timer);
    close_socket(s);
    announcer_done(&s->announcer);
    mem_free(s);
}
