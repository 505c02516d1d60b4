/* See lead_gate.h. */
#include "controlplane/quarantine/lead_gate.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"

enum {
    CHECK_MS = 5,
    CONNECT_CHECKS = 10, /* not a time, which one long step could use up before any poll */
    REPORT_MS = 500,     /* for a member that is back to store its report */
};

struct probe {
    struct lead_gate *gate;
    uint64_t member;
    struct loop_fd socket;
    bool accepted;
};

struct lead_gate {
    struct lead_gate_options o;
    struct loop_timer timer;
    struct probe probes[RAFT_NODES_MAX];
    size_t probe_count, checks;
    int64_t probed_ms, open_ms;
    bool committing, has_waited, freed;
};

static void probe_close(struct probe *p)
{
    const struct lead_gate_options *o = &p->gate->o;
    const int fd = p->socket.fd;
    loop_fd_remove(o->loop, &p->socket);
    if (fd >= 0)
        o->net.ops->close(o->net.ctx, fd);
}

/* The other side never speaks first, so a second event is the end of the connection. */
static void probe_ready(void *ctx, unsigned events)
{
    struct probe *p = ctx;
    const struct lead_gate_options *o = &p->gate->o;
    (void)events;
    if (p->accepted || o->net.ops->connect_result(o->net.ctx, p->socket.fd) < 0) {
        probe_close(p);
        return;
    }
    p->accepted = true;
    loop_fd_set(o->loop, &p->socket, POLL_IN);
}

static void probe_open(struct lead_gate *g, const struct raft_member *m)
{
    const struct net net = g->o.net;
    struct net_addr address;
    int fd = -1;
    if (net_addr_parse(str_of(m->address), true, &address) < 0 ||
        net.ops->connect(net.ctx, &address, &fd) < 0)
        return;
    struct probe *p = &g->probes[g->probe_count++];
    *p = (struct probe){.gate = g, .member = m->id};
    loop_fd_init(&p->socket, probe_ready, p);
    if (loop_fd_add(g->o.loop, &p->socket, fd, POLL_OUT) < 0)
        net.ops->close(net.ctx, fd);
}

static bool is_other_voter(const struct lead_gate *g, const struct raft_member *m)
{
    return !m->learner && m->id != store_id(g->o.store);
}

/* Then the previous leader is alive too, perhaps because it has already restarted. */
static bool all_others_respond(const struct lead_gate *g)
{
    const struct raft_members *members = store_members(g->o.store);
    bool any = false;
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++) {
        if (is_other_voter(g, m) && !store_member_match(g->o.store, m->id))
            return false;
        any |= is_other_voter(g, m);
    }
    return any;
}

static void commit(struct lead_gate *g);

static void check(void *ctx)
{
    struct lead_gate *g = ctx;
    const int64_t now_ms = loop_now_ms(g->o.loop), waited_ms = now_ms - g->probed_ms;
    const bool connect_timeout = ++g->checks > CONNECT_CHECKS;
    bool waiting = false;
    for (struct probe *p = g->probes; p < g->probes + g->probe_count; p++) {
        if (store_member_match(g->o.store, p->member) ||
            waited_ms >= LEAD_GATE_MAX_WAIT_MS - REPORT_MS || (connect_timeout && !p->accepted))
            probe_close(p);
        waiting |= p->socket.fd >= 0;
    }
    if (waiting && connect_timeout) {
        if (!g->open_ms)
            log_info("the controllers wait for a member whose control process may be restarting");
        g->open_ms = now_ms + REPORT_MS;
    }
    if (!g->open_ms && all_others_respond(g))
        g->open_ms = now_ms + REPORT_MS;
    if (waiting || now_ms < g->open_ms) {
        loop_timer_set(g->o.loop, &g->timer, CHECK_MS);
    } else if (g->open_ms && !g->has_waited) {
        g->has_waited = true;
        commit(g); /* the report may be waiting for a slow disk */
    } else {
        g->o.open(g->o.ctx);
    }
}

/* Whatever the result: a store that refuses writes needs the controllers to make room. */
static void committed(void *ctx, const struct store_result *result)
{
    struct lead_gate *g = ctx;
    (void)result;
    g->committing = false;
    if (g->freed) {
        mem_free(g);
        return;
    }
    const struct raft_members *members = store_members(g->o.store);
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++)
        if (!g->has_waited && is_other_voter(g, m) && !store_member_match(g->o.store, m->id))
            probe_open(g, m);
    g->probed_ms = loop_now_ms(g->o.loop);
    loop_timer_set(g->o.loop, &g->timer, 1);
}

static void commit(struct lead_gate *g)
{
    const struct store_op nothing = {.is_delete = true, .key = STR("!unused")};
    g->committing = store_txn_as_leader(g->o.store, NULL, 0, &nothing, 1, committed, g) == 0;
    if (!g->committing)
        committed(g, NULL);
}

int lead_gate_new(const struct lead_gate_options *o, struct lead_gate **ret_gate)
{
    struct lead_gate *g = mem_zalloc(sizeof *g);
    if (!g)
        return -E_NOMEM;
    g->o = *o;
    loop_timer_init(&g->timer, check, g);
    commit(g);
    *ret_gate = g;
    return 0;
}

void lead_gate_free(struct lead_gate *g)
{
    if (!g)
        return;
    loop_timer_cancel(g->o.loop, &g->timer);
    for (size_t i = 0; i < g->probe_count; i++)
        probe_close(&g->probes[i]);
    g->freed = true;
    if (!g->committing)
        mem_free(g);
}
