/* See dial.h. */
#include "lib/net/dial.h"

#include <stdio.h>

enum { ATTEMPT_DELAY_MS = 250 };

struct attempt {
    struct dial *dial;
    struct net_addr addr;
    struct loop_fd fd; /* registered while it is connecting */
    bool spent;        /* it has failed, or was handed out */
};

struct dial {
    struct dial_options o;
    struct resolve *resolve;
    struct attempt *attempts;
    size_t count;
    struct loop_timer timer;
    struct err failure; /* the first one */
};

static void abort_attempt(struct attempt *a)
{
    const struct dial_options *o = &a->dial->o;
    int fd = a->fd.fd;
    loop_fd_remove(o->loop, &a->fd);
    if (fd >= 0)
        o->net.ops->close(o->net.ctx, fd);
}

static void abort_all(struct dial *d)
{
    loop_timer_cancel(d->o.loop, &d->timer);
    for (size_t i = 0; i < d->count; i++)
        abort_attempt(&d->attempts[i]);
}

void dial_free(struct dial *d)
{
    if (!d)
        return;
    abort_all(d);
    resolve_cancel(d->resolve);
    mem_free(d->attempts);
    mem_free(d);
}

static void fail(struct dial *d)
{
    const struct err failure = d->failure;
    abort_all(d);
    d->o.failed(d->o.ctx, &failure);
}

static void attempt_failed(struct attempt *a, int code, const char *why)
{
    struct dial *d = a->dial;
    char text[NET_ADDR_TEXT], others[64] = "";
    abort_attempt(a);
    a->spent = true;
    if (d->failure.code)
        return;
    if (d->count > 1)
        snprintf(others, sizeof others, " (all %zu addresses failed)", d->count);
    const bool named = !cstr_eq(net_addr_format(&a->addr, false, text), d->o.host);
    err_set(&d->failure, code, "cannot connect to %s%s%s: %s%s", named ? d->o.host : "",
            named ? " at " : "", net_addr_format(&a->addr, true, text), why, others);
}

static struct attempt *find(const struct dial *d, bool connecting)
{
    for (size_t i = 0; i < d->count; i++)
        if (!d->attempts[i].spent && (d->attempts[i].fd.fd >= 0) == connecting)
            return &d->attempts[i];
    return NULL;
}

static bool start_attempt(struct attempt *a)
{
    const struct dial_options *o = &a->dial->o;
    int fd, rc = o->net.ops->connect(o->net.ctx, &a->addr, &fd);
    if (rc == 0 && (rc = loop_fd_add(o->loop, &a->fd, fd, POLL_OUT)) < 0)
        o->net.ops->close(o->net.ctx, fd);
    if (rc < 0)
        attempt_failed(a, E_UNAVAILABLE,
                       rc == -E_UNAVAILABLE ? "the network is unreachable"
                       : rc == -E_LIMIT     ? "too many open files"
                                            : err_text(rc));
    return rc == 0;
}

static void advance(struct dial *d)
{
    for (struct attempt *a; (a = find(d, false)) && !start_attempt(a);)
        continue;
    if (find(d, true))
        loop_timer_set(d->o.loop, &d->timer, find(d, false) ? ATTEMPT_DELAY_MS : d->o.timeout_ms);
    else
        fail(d);
}

static void on_timer(void *ctx)
{
    struct dial *d = ctx;
    for (struct attempt *a; !find(d, false) && (a = find(d, true));)
        attempt_failed(a, E_TIMEOUT, "the connection attempt timed out");
    advance(d);
}

static void on_writable(void *ctx, unsigned events)
{
    struct attempt *a = ctx;
    struct dial *d = a->dial;
    const struct net_addr peer = a->addr;
    const int fd = a->fd.fd, rc = d->o.net.ops->connect_result(d->o.net.ctx, fd);
    (void)events;
    if (rc < 0) {
        attempt_failed(a, rc == -E_TIMEOUT ? E_TIMEOUT : E_UNAVAILABLE,
                       rc == -E_UNAVAILABLE ? "connection refused or host unreachable"
                                            : err_text(rc));
        advance(d);
        return;
    }
    a->spent = true;
    loop_fd_remove(d->o.loop, &a->fd);
    abort_all(d);
    d->o.connected(d->o.ctx, fd, &peer);
}

static void add_attempt(struct dial *d, const struct net_addr *addr)
{
    if (net_addr_is_local(addr) && d->o.allow_local && !d->o.allow_local(d->o.ctx))
        return;
    struct attempt *a = &d->attempts[d->count++];
    *a = (struct attempt){.dial = d, .addr = *addr};
    loop_fd_init(&a->fd, on_writable, a);
}

/* addrs: IPv4 first. */
static void plan(struct dial *d, const struct net_addr *addrs, size_t count)
{
    size_t v4 = 0;
    d->attempts = mem_calloc(count, sizeof *d->attempts);
    if (!d->attempts) {
        err_set(&d->failure, E_NOMEM, "out of memory");
        return;
    }
    while (v4 < count && addrs[v4].family == 4)
        v4++;
    for (size_t i = 0; i < count; i++) {
        if (i < v4)
            add_attempt(d, &addrs[i]);
        if (v4 + i < count)
            add_attempt(d, &addrs[v4 + i]);
    }
    if (!d->count)
        err_set(&d->failure, E_FORBIDDEN, "refused to connect to %s, a local address", d->o.host);
}

static void on_resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct dial *d = ctx;
    d->resolve = NULL;
    if (rc < 0) {
        /* A caller must not mistake an unknown host for a missing resource. */
        d->failure.code = rc == -E_NOT_FOUND ? E_UNAVAILABLE : -rc;
        err_wrap(&d->failure, rc, "cannot resolve %s", d->o.host);
    } else {
        plan(d, addrs, count);
    }
    advance(d);
}

int dial_start(const struct dial_options *o, struct dial **ret_dial)
{
    struct dial *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    d->o = *o;
    loop_timer_init(&d->timer, on_timer, d);
    const struct resolve_options lookup = {.loop = o->loop,
                                           .net = o->net,
                                           .source = o->names,
                                           .max_addrs = RESOLVE_MAX_ADDRS,
                                           .done = on_resolved,
                                           .ctx = d,
                                           .err = &d->failure};
    int rc = o->address.family ? 0 : resolve_start(&lookup, o->host, o->port, &d->resolve);
    if (rc < 0) {
        dial_free(d);
        return rc;
    }
    if (o->address.family) {
        plan(d, &o->address, 1);
        loop_timer_set(o->loop, &d->timer, 0);
    }
    *ret_dial = d;
    return 0;
}

bool dial_resolved(const struct dial *d)
{
    return d->attempts != NULL;
}

bool dial_next(struct dial *d)
{
    if (!find(d, false))
        return false;
    loop_timer_set(d->o.loop, &d->timer, 0);
    return true;
}
