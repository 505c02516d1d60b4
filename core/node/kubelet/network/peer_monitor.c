/*
 * See peer_monitor.h. A peer's turn starts an attempt: a probe every PEER_PROBE_MS, to its host
 * and its pod network in turn. All stay open, so that late responses and the kernel's
 * retransmissions count. The first response ends the attempt.
 */
#include "node/kubelet/network/peer_monitor.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"

/* The attempt of a peer that is not RESPONDING. It ends before the next round. */
enum { SHORT_ATTEMPT_PROBES = 2, RETRANSMISSION_MS = 1100 };
/* A peer that has never responded soon gets fewer probes, which its firewall may log. */
enum { EAGER_TURNS = 4, TURNS_PER_ATTEMPT = 10 };
enum { TURNS_AFTER_RETURN = 2 };

enum state { UNKNOWN, RESPONDING, SILENT };

struct attempt {
    struct probe {
        struct loop_fd socket;
        struct monitored_peer *peer; /* NULL: it is not open */
    } probes[PEER_ATTEMPT_PROBES];
    unsigned count;
    bool incomplete; /* a probe of the host could not be sent */
};

struct monitored_peer {
    struct peer_monitor *monitor;
    struct list link;
    struct peer_target target;
    enum state state;
    bool watched, responded;
    unsigned unknown_turns;
    struct attempt *attempt;
    struct loop_timer timer;
    char name[];
};

static void take_turns(struct list *queue, unsigned count);

static void set_state(struct monitored_peer *p, enum state state)
{
    struct peer_monitor *m = p->monitor;
    if ((state == SILENT) != (p->state == SILENT)) {
        list_remove(&p->link);
        list_push_back(state == SILENT ? &m->silent : &m->others, &p->link);
        loop_defer(m->loop, &m->notify);
    }
    p->state = state;
}

/* ---- an attempt ---- */

/* True if it has had a response. */
static bool close_probe(struct probe *probe)
{
    if (!probe->peer)
        return false;
    const struct peer_monitor *m = probe->peer->monitor;
    const int fd = probe->socket.fd;
    loop_fd_remove(m->loop, &probe->socket);
    probe->peer = NULL;
    return m->probe->finish(fd);
}

/* Likewise, for any of its probes. */
static bool close_attempt(struct monitored_peer *p)
{
    bool responded = false;
    for (unsigned i = 0; p->attempt && i < p->attempt->count; i++)
        responded |= close_probe(&p->attempt->probes[i]);
    loop_timer_cancel(p->monitor->loop, &p->timer);
    mem_free(p->attempt);
    p->attempt = NULL;
    return responded;
}

static void note_response(struct monitored_peer *p)
{
    const bool returns = p->state == SILENT;
    p->responded = true;
    set_state(p, RESPONDING);
    if (returns) {
        log_info("node %s responds again", p->name);
        take_turns(&p->monitor->silent, TURNS_AFTER_RETURN);
    }
}

static void probe_ready(void *ctx, unsigned events)
{
    struct probe *probe = ctx;
    struct monitored_peer *p = probe->peer;
    (void)events;
    if (close_probe(probe)) {
        close_attempt(p);
        note_response(p);
    }
}

static void send_probe(struct monitored_peer *p)
{
    const struct peer_monitor *m = p->monitor;
    struct attempt *a = p->attempt;
    const bool to_host = a->count % 2 == 0 || !p->target.pod.family;
    struct probe *probe = &a->probes[a->count++];
    const int fd = m->probe->send(NULL, to_host ? &p->target.host : &p->target.pod, false);
    loop_fd_init(&probe->socket, probe_ready, probe);
    if (fd >= 0 && loop_fd_add(m->loop, &probe->socket, fd, POLL_OUT) == 0)
        probe->peer = p;
    else if (fd >= 0)
        m->probe->finish(fd);
    a->incomplete |= to_host && !probe->peer;
}

static void end_attempt(struct monitored_peer *p)
{
    char address[NET_ADDR_TEXT];
    const bool complete = !p->attempt->incomplete;
    if (close_attempt(p)) {
        note_response(p);
    } else if (complete && p->state == RESPONDING) {
        log_warn("node %s does not respond at %s: Services and Ingress use other nodes' backends",
                 p->name, net_addr_format(&p->target.host, true, address));
        set_state(p, SILENT);
    }
}

static void continue_attempt(void *ctx)
{
    struct monitored_peer *p = ctx;
    const bool is_short = p->state != RESPONDING;
    const unsigned probes = is_short ? SHORT_ATTEMPT_PROBES : PEER_ATTEMPT_PROBES;
    if (p->attempt->count == probes) {
        end_attempt(p);
        return;
    }
    send_probe(p);
    loop_timer_set(p->monitor->loop, &p->timer,
                   is_short && p->attempt->count == probes ? RETRANSMISSION_MS : PEER_PROBE_MS);
}

static void take_turn(struct monitored_peer *p)
{
    if (p->attempt)
        return;
    if (p->state == UNKNOWN && ++p->unknown_turns > EAGER_TURNS &&
        p->unknown_turns % TURNS_PER_ATTEMPT)
        return;
    p->attempt = mem_zalloc(sizeof *p->attempt);
    if (p->attempt)
        continue_attempt(p);
}

/* ---- a round ---- */

static void take_turns(struct list *queue, unsigned count)
{
    const struct list *last = queue->prev;
    for (bool more = !list_empty(queue); more && count;) {
        struct monitored_peer *p = LIST_FIRST(queue, struct monitored_peer, link);
        more = &p->link != last;
        list_remove(&p->link);
        list_push_back(queue, &p->link);
        if (!p->watched && !p->attempt) {
            take_turn(p);
            count--;
        }
    }
}

/* In the ring of names that starts after this node's. */
static bool precedes(const struct monitored_peer *a, const struct monitored_peer *b)
{
    const bool a_wraps = strcmp(a->name, a->monitor->own_name) < 0;
    const bool b_wraps = strcmp(b->name, b->monitor->own_name) < 0;
    return a_wraps == b_wraps ? strcmp(a->name, b->name) < 0 : b_wraps;
}

static struct monitored_peer *first_unwatched(const struct peer_monitor *m, bool only_ready)
{
    struct monitored_peer *first = NULL;
    struct map_iter it;
    void *value;
    for (map_iter_init(&m->by_name, &it); map_iter_next(&m->by_name, &it, NULL, &value);) {
        struct monitored_peer *p = value;
        if (!p->watched && (p->target.ready || !only_ready) && (!first || precedes(p, first)))
            first = p;
    }
    return first;
}

static void clear_watched(struct peer_monitor *m)
{
    while (m->watched_count)
        m->watched[--m->watched_count]->watched = false;
}

static void choose_watched(struct peer_monitor *m)
{
    clear_watched(m);
    for (size_t ready = 0; ready < PEER_WATCHED_READY;) {
        const bool only_ready = m->watched_count - ready == PEER_WATCHED_MAX - PEER_WATCHED_READY;
        struct monitored_peer *p = first_unwatched(m, only_ready);
        if (!p)
            break;
        p->watched = true;
        m->watched[m->watched_count++] = p;
        ready += p->target.ready;
    }
    m->watched_stale = false;
}

static void run_round(void *ctx)
{
    struct peer_monitor *m = ctx;
    if (m->by_name.count)
        loop_timer_set(m->loop, &m->round, PEER_ROUND_MS);
    if (m->watched_stale)
        choose_watched(m);
    for (size_t i = 0; i < m->watched_count; i++)
        take_turn(m->watched[i]);
    take_turns(&m->others, PEER_TURNS);
    take_turns(&m->silent, PEER_TURNS);
}

/* ---- peers ---- */

static struct monitored_peer *peer_new(struct peer_monitor *m, const char *name,
                                       const struct peer_target *t)
{
    struct monitored_peer *p = mem_zalloc(sizeof *p + strlen(name) + 1);
    if (!p || map_set(&m->by_name, str_of(name), p, NULL) < 0) {
        mem_free(p);
        return NULL;
    }
    memcpy(p->name, name, strlen(name));
    p->monitor = m;
    p->target = *t;
    p->state = t->reached_before ? RESPONDING : UNKNOWN;
    list_push_front(&m->others, &p->link);
    loop_timer_init(&p->timer, continue_attempt, p);
    m->watched_stale = true;
    if (!loop_timer_armed(&m->round))
        loop_timer_set(m->loop, &m->round, 0);
    return p;
}

static void peer_free(void *peer)
{
    struct monitored_peer *p = peer;
    close_attempt(p);
    list_remove(&p->link);
    mem_free(p);
}

int peer_monitor_set(struct peer_monitor *m, const char *name, const struct peer_target *t)
{
    struct monitored_peer *p = map_get(&m->by_name, str_of(name));
    if (!p && !(p = peer_new(m, name, t)))
        return -E_NOMEM;
    if (!net_addr_same_ip(&p->target.host, &t->host) || p->target.host.port != t->host.port) {
        close_attempt(p);
        set_state(p, UNKNOWN);
        p->responded = false;
    }
    if (p->target.ready != t->ready)
        m->watched_stale = true;
    p->target = *t;
    p->unknown_turns = 0;
    return 0;
}

void peer_monitor_forget(struct peer_monitor *m, const char *name)
{
    struct monitored_peer *p = map_remove(&m->by_name, str_of(name));
    if (!p)
        return;
    if (p->watched) {
        clear_watched(m);
        m->watched_stale = true;
    }
    set_state(p, UNKNOWN);
    peer_free(p);
}

void peer_monitor_each_silent(const struct peer_monitor *m,
                              void (*fn)(void *ctx, const struct silent_peer *peer), void *ctx)
{
    const struct monitored_peer *p;
    LIST_EACH (p, &m->silent, link)
        fn(ctx, &(struct silent_peer){p->name, p->watched, p->responded});
}

void peer_monitor_init(struct peer_monitor *m)
{
    map_init(&m->by_name);
    list_init(&m->others);
    list_init(&m->silent);
    loop_timer_init(&m->round, run_round, m);
    loop_task_init(&m->notify, m->changed, m->ctx);
}

void peer_monitor_done(struct peer_monitor *m)
{
    map_done(&m->by_name, peer_free);
    loop_timer_cancel(m->loop, &m->round);
    loop_task_cancel(&m->notify);
}
