/* See streams.h. */
#include "streams.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/list.h"
#include "lib/base/prng.h"

enum { FD_FIRST = 1 << 20, FDS = 4096 };
#define MS 1000000ll
#define GRID (MS / 5) /* as sim.h has it */
#define KEEPALIVE (30 * 1000 * MS)
#define DATA_TIMEOUT (200 * MS)
#define SYN_TIMEOUT (1000 * MS)
#define NEVER INT64_MAX

struct segment {
    struct segment *next;
    int64_t due_ns; /* NEVER: lost while the way is cut; it is sent again after */
    size_t size, taken; /* size 0: the end of the stream */
    char bytes[];
};

/* One end of a connection, or a listening socket. */
struct end {
    struct list link; /* of its host */
    int host, other_host, fd;
    uint16_t port; /* of the server */
    enum { LISTENS, WAITS, CONNECTS, OPEN, DEAD } state; /* WAITS: to be accepted */
    bool refused;
    struct end *other; /* NULL: gone */
    struct segment *first, *last;
    size_t window, held, unconfirmed; /* bytes on the way here or unread; read, and the sender does not know */
    int64_t ready_ns; /* connected, acceptable or refused from then on */
    int64_t reset_ns;
    unsigned events;
    void *tag, *owner;
};

struct host {
    struct streams *streams;
    int number;
    uint8_t octet;
    struct list ends;
    int64_t due_ns;
    bool off;
};

struct streams {
    const int64_t *now_ns;
    struct prng prng;
    int64_t delay_ns;
    unsigned loss_percent;
    size_t window;
    struct host hosts[STREAMS_HOSTS];
    struct end *fds[FDS];
    bool cut[STREAMS_HOSTS][STREAMS_HOSTS], lossy;
    void (*notify)(int host, void *owner, int64_t at_ns);
};

/* ---- time ---- */

static int64_t draw(struct streams *s, int64_t within_ns)
{
    return GRID * (int64_t)(1 + prng_below(&s->prng, (uint64_t)(within_ns / GRID)));
}

/* Each loss costs a retransmission timeout, which doubles. */
static int64_t retransmissions_ns(struct streams *s, int64_t timeout_ns)
{
    int64_t ns = 0;
    while (s->loss_percent && prng_below(&s->prng, 100) < s->loss_percent)
        ns = 2 * ns + timeout_ns;
    return ns;
}

/* When something sent now arrives. */
static int64_t arrival(struct streams *s, int from, int to, int64_t timeout_ns)
{
    if (s->cut[from][to] || s->hosts[to].off)
        return NEVER;
    if (from == to)
        return *s->now_ns + GRID;
    bool again = s->lossy && prng_below(&s->prng, 40) == 0;
    int64_t delay_ns = s->delay_ns + retransmissions_ns(s, timeout_ns);
    return *s->now_ns + delay_ns + draw(s, again ? 1500 * MS : s->lossy ? 60 * MS : 2 * MS);
}

static void wake(struct streams *s, int host, int64_t at_ns)
{
    if (at_ns < s->hosts[host].due_ns)
        s->hosts[host].due_ns = at_ns;
}

static void wake_end(struct streams *s, const struct end *e, int64_t at_ns)
{
    wake(s, e->host, at_ns);
    if (s->notify)
        s->notify(e->host, e->owner, at_ns);
}

/* ---- ends ---- */

static struct end *end_new(struct streams *s, int host, int other_host, uint16_t port)
{
    struct end *e = calloc(1, sizeof *e);
    int i = 0;
    while (i < FDS && s->fds[i])
        i++;
    assert(e && i < FDS);
    *e = (struct end){.host = host, .other_host = other_host, .fd = FD_FIRST + i, .port = port,
                      .reset_ns = NEVER, .window = s->window ?: (size_t)4096 << 4 * prng_below(&s->prng, 3)};
    s->fds[i] = e;
    list_push_back(&s->hosts[host].ends, &e->link);
    return e;
}

static void end_free(struct streams *s, struct end *e)
{
    while (e->first) {
        struct segment *g = e->first;
        e->first = g->next;
        free(g);
    }
    list_remove(&e->link);
    s->fds[e->fd - FD_FIRST] = NULL;
    free(e);
}

static struct end *end_of(const struct host *h, int fd)
{
    struct end *e = fd >= FD_FIRST && fd < FD_FIRST + FDS ? h->streams->fds[fd - FD_FIRST] : NULL;
    assert(e && e->host == h->number);
    return e;
}

/* To e, from its other end. */
static void push(struct streams *s, struct end *e, const char *p, size_t n)
{
    struct segment *g = malloc(sizeof *g + n);
    assert(g);
    *g = (struct segment){.due_ns = arrival(s, e->other_host, e->host, DATA_TIMEOUT), .size = n};
    if (n)
        memcpy(g->bytes, p, n);
    if (e->last && g->due_ns < e->last->due_ns)
        g->due_ns = e->last->due_ns;
    if (e->last)
        e->last->next = g;
    else
        e->first = g;
    e->last = g;
    e->held += n;
    wake_end(s, e, g->due_ns);
}

static void reset(struct streams *s, struct end *e, int64_t at_ns)
{
    if (at_ns < e->reset_ns)
        e->reset_ns = at_ns;
    wake_end(s, e, e->reset_ns);
}

/* ---- the port ---- */

static int net_listen(void *ctx, const struct net_addr *at, int backlog, int *ret_fd)
{
    struct host *h = ctx;
    struct end *e = end_new(h->streams, h->number, h->number, at->port);
    (void)backlog;
    e->state = LISTENS;
    *ret_fd = e->fd;
    return 0;
}

static struct end *acceptable(const struct host *h, uint16_t port, int64_t *ret_next_ns)
{
    struct end *e, *found = NULL;
    LIST_EACH(e, &h->ends, link) {
        if (e->state != WAITS || e->port != port)
            continue;
        if (e->ready_ns <= *h->streams->now_ns)
            found = found ? found : e;
        else if (e->ready_ns < *ret_next_ns)
            *ret_next_ns = e->ready_ns;
    }
    return found;
}

static int net_accept(void *ctx, int fd, int *ret_fd, struct net_addr *ret_peer)
{
    struct host *h = ctx;
    int64_t next_ns = NEVER;
    struct end *e = acceptable(h, end_of(h, fd)->port, &next_ns);
    if (!e)
        return -E_AGAIN;
    e->state = OPEN;
    *ret_fd = e->fd;
    *ret_peer = streams_current_address(h->streams, e->other_host, 40000);
    return 0;
}

static int net_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    struct host *h = ctx;
    struct streams *s = h->streams;
    int target = 0;
    while (target < STREAMS_HOSTS - 1 && s->hosts[target].octet != to->ip[3])
        target++;
    struct end *e = end_new(s, h->number, target, to->port), *l, *listener = NULL;
    e->state = CONNECTS;
    LIST_EACH(l, &s->hosts[target].ends, link)
        if (l->state == LISTENS && l->port == to->port)
            listener = l;
    int64_t there_ns = arrival(s, h->number, target, SYN_TIMEOUT);
    int64_t back_ns = arrival(s, target, h->number, SYN_TIMEOUT);
    e->ready_ns = there_ns > back_ns ? there_ns : back_ns;
    e->refused = !listener;
    if (listener) {
        struct end *o = end_new(s, target, h->number, to->port);
        o->state = WAITS;
        o->ready_ns = there_ns;
        o->other = e;
        e->other = o;
        wake_end(s, listener, there_ns);
    }
    *ret_fd = e->fd;
    return 0;
}

static int net_connect_result(void *ctx, int fd)
{
    struct end *e = end_of(ctx, fd);
    if (e->refused || e->state == DEAD || e->reset_ns <= *((struct host *)ctx)->streams->now_ns)
        return -E_UNAVAILABLE;
    e->state = OPEN;
    return 0;
}

static bool is_reset(const struct streams *s, const struct end *e)
{
    return e->state == DEAD || e->reset_ns <= *s->now_ns;
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    struct host *h = ctx;
    struct streams *s = h->streams;
    struct end *e = end_of(h, fd);
    struct segment *g = e->first;
    if (!g || g->due_ns > *s->now_ns)
        return is_reset(s, e) ? -E_CLOSED : -E_AGAIN;
    if (!g->size)
        return 0;
    if (n > g->size - g->taken)
        n = g->size - g->taken;
    memcpy(p, g->bytes + g->taken, n);
    g->taken += n;
    if (g->taken == g->size) {
        e->first = g->next;
        if (!e->first)
            e->last = NULL;
        free(g);
    }
    if (s->cut[h->number][e->other_host]) {
        e->unconfirmed += n;
    } else {
        if (e->other && e->held >= e->window)
            wake_end(s, e->other, *s->now_ns + GRID);
        e->held -= n;
        wake(s, e->other_host, *s->now_ns + GRID);
    }
    return (ssize_t)n;
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    struct host *h = ctx;
    struct streams *s = h->streams;
    struct end *e = end_of(h, fd);
    if (is_reset(s, e))
        return -E_CLOSED;
    if (!e->other) { /* it goes there, and what comes back is a reset, if anything */
        int64_t back_ns = arrival(s, h->number, e->other_host, DATA_TIMEOUT);
        reset(s, e, back_ns == NEVER ? *s->now_ns + KEEPALIVE : back_ns);
        return (ssize_t)n;
    }
    size_t room = e->other->held < e->other->window ? e->other->window - e->other->held : 0;
    if (!room)
        return -E_AGAIN;
    if (n > room)
        n = room;
    size_t first = n > 1 && prng_below(&s->prng, 8) == 0 ? 1 + (size_t)prng_below(&s->prng, n - 1) : n;
    push(s, e->other, p, first);
    if (n > first)
        push(s, e->other, (const char *)p + first, n - first);
    return (ssize_t)n;
}

static int net_shutdown_write(void *ctx, int fd)
{
    struct end *e = end_of(ctx, fd);
    if (e->other)
        push(((struct host *)ctx)->streams, e->other, NULL, 0);
    return 0;
}

static int net_local_addr(void *ctx, int fd, struct net_addr *ret_addr)
{
    struct end *e = end_of(ctx, fd);
    *ret_addr = streams_current_address(((struct host *)ctx)->streams, e->host, e->port);
    return 0;
}

static void net_close(void *ctx, int fd)
{
    struct host *h = ctx;
    struct streams *s = h->streams;
    struct end *e = end_of(h, fd), *o = e->other, *w, *next;
    if (o && o->state == WAITS && o->ready_ns == NEVER) {
        end_free(s, o); /* the SYN was lost, and is not sent again */
    } else if (o) {
        o->other = NULL;
        if (e->first && e->first->size) /* unread: a reset says that it is lost */
            reset(s, o, arrival(s, h->number, o->host, DATA_TIMEOUT));
        else
            push(s, o, NULL, 0);
    }
    if (e->state == LISTENS)
        LIST_EACH_SAFE(w, next, &h->ends, link)
            if (w->state == WAITS && w->port == e->port)
                net_close(h, w->fd);
    end_free(s, e);
}

struct net streams_net(struct streams *s, int host)
{
    static const struct net_ops ops = {.listen = net_listen,
                                       .accept = net_accept,
                                       .connect = net_connect,
                                       .connect_result = net_connect_result,
                                       .read = net_read,
                                       .write = net_write,
                                       .shutdown_write = net_shutdown_write,
                                       .local_addr = net_local_addr,
                                       .close = net_close};
    return (struct net){&ops, &s->hosts[host]};
}

struct net_addr streams_address(int host, uint16_t port)
{
    return (struct net_addr){.family = 4, .ip = {10, 0, 0, (uint8_t)(host + 1)}, .port = port};
}

struct net_addr streams_current_address(const struct streams *s, int host, uint16_t port)
{
    return streams_address(s->hosts[host].octet - 1, port);
}

void streams_move(struct streams *s, int host, uint8_t octet)
{
    s->hosts[host].octet = octet;
}

int streams_peer(struct streams *s, int host, int fd)
{
    return end_of(&s->hosts[host], fd)->other_host;
}

int streams_listen(struct streams *s, int host, uint16_t port)
{
    struct net_addr at = streams_address(host, port);
    int fd;
    net_listen(&s->hosts[host], &at, 0, &fd);
    return fd;
}

/* ---- readiness ---- */

int streams_set(struct streams *s, int host, int fd, unsigned events, void *tag)
{
    struct end *e = end_of(&s->hosts[host], fd);
    e->events = events;
    e->tag = tag;
    wake(s, host, *s->now_ns);
    return 0;
}

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* What holds now; *next_ns becomes no later than when that may change by itself. */
static unsigned events_of(struct streams *s, const struct end *e, int64_t *next_ns)
{
    int64_t now = *s->now_ns, next = NEVER;
    unsigned events = 0;
    if (e->state == LISTENS)
        return acceptable(&s->hosts[e->host], e->port, next_ns) ? POLL_IN : 0;
    if (is_reset(s, e))
        return POLL_IN | POLL_OUT | POLL_ERR;
    next = e->reset_ns;
    if (e->state == CONNECTS) {
        events = e->ready_ns <= now ? POLL_OUT : 0;
        next = events ? next : least(next, e->ready_ns);
    } else {
        if (!e->other || e->other->held < e->other->window)
            events |= POLL_OUT;
        if (e->first && e->first->due_ns <= now)
            events |= POLL_IN;
        else if (e->first)
            next = least(next, e->first->due_ns);
    }
    *next_ns = least(*next_ns, next);
    return events;
}

int streams_ready(struct streams *s, int host, struct poll_event *ret_events, int max)
{
    struct host *h = &s->hosts[host];
    struct end *e;
    int count = 0;
    int64_t next_ns = NEVER;
    LIST_EACH(e, &h->ends, link) {
        unsigned events = e->events ? events_of(s, e, &next_ns) & (e->events | POLL_ERR) : 0;
        if (events && count < max)
            ret_events[count++] = (struct poll_event){e->tag, events};
    }
    h->due_ns = count ? *s->now_ns : next_ns;
    return count;
}

void streams_on_change(struct streams *s, void (*notify)(int host, void *owner, int64_t at_ns))
{
    s->notify = notify;
}

unsigned streams_events(struct streams *s, int host, int fd, void *owner, int64_t *next_ns)
{
    struct end *e = end_of(&s->hosts[host], fd);
    e->owner = owner;
    if (e->state == OPEN && !e->other && !e->first && e->reset_ns == NEVER) /* the reset was lost */
        e->reset_ns = *s->now_ns + KEEPALIVE;
    return events_of(s, e, next_ns);
}

int64_t streams_due(const struct streams *s, int host)
{
    return s->hosts[host].due_ns;
}

/* ---- what goes wrong ---- */

void streams_cut(struct streams *s, int from, int to, bool cut)
{
    struct end *e;
    if (s->cut[from][to] == cut)
        return;
    s->cut[from][to] = cut;
    int64_t now = *s->now_ns, again_ns = now + draw(s, 1000 * MS);
    LIST_EACH(e, &s->hosts[to].ends, link) {
        if (e->other_host != from || e->state == LISTENS)
            continue;
        int64_t to_ns = cut ? NEVER : again_ns;
        for (struct segment *g = e->first; g; g = g->next)
            if (cut ? g->due_ns > now : g->due_ns == NEVER)
                g->due_ns = to_ns;
        if ((e->state == WAITS || e->state == CONNECTS) && (cut ? e->ready_ns > now : e->ready_ns == NEVER))
            e->ready_ns = to_ns;
    }
    LIST_EACH(e, &s->hosts[from].ends, link)
        if (!cut && e->other_host == to) {
            e->held -= e->unconfirmed;
            e->unconfirmed = 0;
        }
    wake(s, to, again_ns);
}

void streams_delay(struct streams *s, int64_t one_way_ns)
{
    s->delay_ns = one_way_ns;
}

void streams_window(struct streams *s, size_t bytes)
{
    s->window = bytes;
}

void streams_lossy(struct streams *s, bool lossy)
{
    s->lossy = lossy;
}

void streams_lose(struct streams *s, unsigned percent)
{
    s->loss_percent = percent;
}

void streams_power(struct streams *s, int host, bool on)
{
    struct host *h = &s->hosts[host];
    struct end *e, *next;
    h->off = !on;
    LIST_EACH_SAFE(e, next, &h->ends, link) {
        bool known = e->state != WAITS; /* and closed by its process when that is taken down */
        if (e->other) {
            reset(s, e->other, *s->now_ns + KEEPALIVE);
            e->other->other = NULL;
        }
        e->other = NULL;
        e->state = DEAD;
        if (!known)
            end_free(s, e);
    }
}

struct streams *streams_new(uint64_t seed, const int64_t *now_ns)
{
    struct streams *s = calloc(1, sizeof *s);
    assert(s);
    s->now_ns = now_ns;
    prng_init(&s->prng, seed);
    for (int i = 0; i < STREAMS_HOSTS; i++) {
        s->hosts[i] = (struct host){.streams = s, .number = i, .octet = (uint8_t)(i + 1), .due_ns = NEVER};
        list_init(&s->hosts[i].ends);
    }
    return s;
}

void streams_free(struct streams *s)
{
    for (int i = 0; i < FDS; i++)
        if (s->fds[i])
            end_free(s, s->fds[i]);
    free(s);
}
