/* See peers.h. */
#include "controlplane/store/peers/peers.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/pem.h"
#include "controlplane/store/peers/peer_link.h"
#include "controlplane/store/replica_status.h"
#include "lib/net/client_pool.h"

enum { RETRY_LEAST_MS = 50, RETRY_MOST_MS = 2000, HANDSHAKES_MAX = 4 * RAFT_NODES_MAX, SAY_AGAIN_MS = 60 * 1000 };
enum { REDIAL_MS = 2000, DISTRUST_MS = 3000, TRUST_MAX_BYTES = 64 * 1024 };

enum { ROUND_TRIPS = 10 };

static const struct metric_spec round_trip_spec = {
    "etcd_network_peer_round_trip_time_seconds", "Round-trip time to another member in seconds.", METRIC_HISTOGRAM,
    (const char *const[]){"To", NULL},
    (const double[]){0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.2048,
                     0.4096, 0.8192, 1.6384, 3.2768, 0}};

enum source { FROM_MEMBERSHIP, FROM_GREETING, FROM_HINT }; /* of an address, in the order of trying */

/* A replica to which this one sends. */
struct peer {
    struct peers *peers;
    struct list link;
    uint64_t id;
    char address[PEER_LINK_ADDRESS];
    char greeted[PEER_LINK_ADDRESS]; /* as its last greeting said; "": none yet */
    char target[PEER_LINK_ADDRESS];  /* of `out`, or of the next one */
    enum source source;              /* of target */
    struct net_addr hints[PEERS_HINTS_MAX];
    unsigned hint_count, hints_due; /* due: in this round, so that new ones cannot prolong it */
    bool dismissed; /* no member any more, and to be told so */
    bool member; /* else known from its greeting, as long as its link lasts */
    struct peer_link *out;
    struct peer_link *retiring; /* carries the messages until `out` has replaced it */
    struct loop_timer retry;
    int retry_ms;
    struct histogram round_trips;
    int64_t recent_ns[ROUND_TRIPS];
    int64_t said_ms; /* when a failure was logged last; 0: none since it was connected */
};

/* A connection that another one dialed. */
struct accepted {
    struct peers *peers;
    struct list link;
    uint64_t id; /* 0: it has not greeted */
    struct share_claim handshake;
    struct peer_link *in;
    struct loop_task gone;
    bool distrusted; /* it was accepted before a CA was revoked */
    bool replaced;   /* by a newer one, which has brought no message yet */
};

struct peers {
    struct loop *loop;
    struct net net;
    struct store *store;
    char address[PEER_LINK_ADDRESS];
    struct peer_tls_identity *identity;
    struct peer_link_group dialed;
    struct buf trust_pem;
    struct loop_timer redial, distrust;
    int listen_fd;
    struct loop_fd listen;
    struct list peers, accepted;
    struct client_pool handshakes;
    void (*changed)(void *ctx);
    void *changed_ctx;
    void (*file_message)(void *ctx, uint64_t from, struct str message);
    void *file_ctx;
};

static void dial(struct peer *p);

static struct peer *find(const struct peers *ps, uint64_t id)
{
    struct peer *p;
    LIST_EACH(p, &ps->peers, link)
        if (p->id == id)
            return p;
    return NULL;
}

static struct peer_link_options options(struct peers *ps, const struct peer_link_handlers *h, void *ctx)
{
    struct peer_link_options o = {.loop = ps->loop,
                                  .net = ps->net,
                                  .identity = ps->identity,
                                  .group = &ps->dialed,
                                  .extra_silent_ms = (int)replica_election_timeout_ms(ps->store),
                                  .self = store_id(ps->store),
                                  .handlers = h,
                                  .ctx = ctx};
    memcpy(o.address, ps->address, sizeof o.address);
    return o;
}

static bool has_greeted(const struct peers *ps, uint64_t id)
{
    const struct accepted *a;
    LIST_EACH(a, &ps->accepted, link)
        if (a->id == id)
            return true;
    return false;
}

static void changed(const struct peers *ps)
{
    if (ps->changed)
        ps->changed(ps->changed_ctx);
}

static bool is_open(const struct peer *p)
{
    return p->out && peer_link_is_open(p->out);
}

/* ---- outwards ---- */

static void set_target(struct peer *p, enum source source, const char *address)
{
    p->source = source;
    STR_MUST_COPY(p->target, sizeof p->target, str_of(address));
}

/* False: the round is over, and the next begins with the membership's address. */
static bool next_target(struct peer *p)
{
    char text[NET_ADDR_TEXT];
    if (p->source == FROM_MEMBERSHIP)
        p->hints_due = p->hint_count;
    if (p->source == FROM_MEMBERSHIP && p->greeted[0] && !cstr_eq(p->greeted, p->address)) {
        set_target(p, FROM_GREETING, p->greeted);
        return true;
    }
    if (!p->hints_due) {
        set_target(p, FROM_MEMBERSHIP, p->address);
        return false;
    }
    set_target(p, FROM_HINT, net_addr_format(&p->hints[0], true, text));
    p->hints_due--;
    memmove(p->hints, p->hints + 1, --p->hint_count * sizeof p->hints[0]);
    return true;
}

static void retry_later(struct peer *p, const char *why)
{
    int64_t now = loop_now_ms(p->peers->loop);
    if (!p->dismissed && p->source == FROM_MEMBERSHIP && (!p->said_ms || now - p->said_ms >= SAY_AGAIN_MS)) {
        log_warn("replica %016llx at %s: %s", (unsigned long long)p->id, p->address, why);
        p->said_ms = now;
    }
    if (next_target(p)) {
        loop_timer_set(p->peers->loop, &p->retry, 0);
        return;
    }
    loop_timer_set(p->peers->loop, &p->retry, p->retry_ms);
    p->retry_ms = p->retry_ms * 2 < RETRY_MOST_MS ? p->retry_ms * 2 : RETRY_MOST_MS;
}

static void out_opened(void *ctx, uint64_t id, const char *address)
{
    struct peer *p = ctx;
    bool news = address[0] && !cstr_eq(address, p->greeted) && !cstr_eq(address, p->target);
    STR_MUST_COPY(p->greeted, sizeof p->greeted, str_of(address));
    if (p->source != FROM_MEMBERSHIP && news) { /* this may be a relay: its own word comes first */
        peer_link_free(p->out);
        p->out = NULL;
        set_target(p, FROM_GREETING, p->greeted);
        dial(p);
        return;
    }
    p->retry_ms = RETRY_LEAST_MS;
    p->said_ms = 0;
    p->hint_count = p->hints_due = 0;
    log_info("replica %016llx at %s: connected", (unsigned long long)id, p->target);
    changed(p->peers);
    if (p->dismissed) {
        log_warn("removed replica %016llx at %s reconnected, and was notified of its removal", (unsigned long long)id,
                 p->address);
        store_dismiss(p->peers->store, id);
    }
}

static void out_closed(void *ctx, int rc, const char *why)
{
    struct peer *p = ctx;
    peer_link_free(p->out);
    p->out = NULL;
    changed(p->peers);
    if (!p->dismissed || (rc != -E_UNAUTHORIZED && rc != -E_CONFLICT)) /* else another is there now */
        retry_later(p, why);
}

static void out_pong(void *ctx, int64_t round_trip_ns)
{
    struct peer *p = ctx;
    p->recent_ns[histogram_count(&p->round_trips) % ROUND_TRIPS] = round_trip_ns;
    histogram_observe_ns(&p->round_trips, &round_trip_spec, round_trip_ns);
}

static const struct peer_link_handlers out_handlers = {.opened = out_opened, .closed = out_closed, .pong = out_pong};

static void dial(struct peer *p)
{
    struct net_addr to;
    if (p->out || !p->peers->identity || !p->peers->store)
        return;
    struct peer_link_options o = options(p->peers, &out_handlers, p);
    loop_timer_cancel(p->peers->loop, &p->retry);
    if (net_addr_parse(str_of(p->target), true, &to) < 0) {
        retry_later(p, "its address must be IP:PORT");
        return;
    }
    if (cstr_eq(p->target, p->peers->address) && !p->dismissed) {
        retry_later(p, "this node has that address now");
        return;
    }
    int rc = peer_link_dial(&o, &to, p->id, &p->out);
    if (rc < 0) {
        p->out = NULL;
        retry_later(p, err_text(rc));
    }
}

static void dial_all(struct peers *ps)
{
    struct peer *p;
    LIST_EACH(p, &ps->peers, link)
        dial(p);
}

static void retry(void *ctx)
{
    dial(ctx);
}

static struct peer *add(struct peers *ps, uint64_t id, const char *address)
{
    struct peer *p = mem_zalloc(sizeof *p);
    if (!p)
        return NULL;
    p->peers = ps;
    p->id = id;
    p->retry_ms = RETRY_LEAST_MS;
    STR_MUST_COPY(p->address, sizeof p->address, str_of(address));
    set_target(p, FROM_MEMBERSHIP, address);
    loop_timer_init(&p->retry, retry, p);
    list_push_back(&ps->peers, &p->link);
    return p;
}

static void retired(void *ctx, int rc, const char *why)
{
    struct peer *p = ctx;
    (void)rc;
    (void)why;
    peer_link_free(p->retiring);
    p->retiring = NULL;
}

static struct peer_link *open_link(const struct peer *p)
{
    return p && p->out && peer_link_is_open(p->out) ? p->out : p ? p->retiring : NULL;
}

static void drop(struct peer *p)
{
    peer_link_free(p->retiring);
    peer_link_free(p->out);
    loop_timer_cancel(p->peers->loop, &p->retry);
    list_remove(&p->link);
    mem_free(p);
}

static void moved(struct peer *p, const char *address)
{
    if (cstr_eq(p->address, address))
        return;
    STR_MUST_COPY(p->address, sizeof p->address, str_of(address));
    bool there = p->out && cstr_eq(p->target, address);
    set_target(p, FROM_MEMBERSHIP, address);
    if (there)
        return;
    peer_link_free(p->out);
    p->out = NULL;
    p->retry_ms = RETRY_LEAST_MS;
    dial(p);
}

/* ---- inwards ---- */

static void accepted_free(struct accepted *a)
{
    struct peer *p = a->id ? find(a->peers, a->id) : NULL;
    if (p && !p->member)
        drop(p);
    loop_task_cancel(&a->gone);
    peer_link_free(a->in);
    list_remove(&a->link);
    share_release(&a->handshake);
    mem_free(a);
}

static void gone(void *ctx)
{
    accepted_free(ctx);
}

static bool is_member(const struct peers *ps, uint64_t id)
{
    const struct peer *p = find(ps, id);
    return p && p->member;
}

static void in_opened(void *ctx, uint64_t id, const char *address)
{
    struct accepted *a = ctx, *other, *next;
    struct peers *ps = a->peers;
    /* What an older connection still holds must not come after what this one brings. After a
     * revocation, a member still sends on that one until it has read this one's greeting. */
    LIST_EACH_SAFE(other, next, &ps->accepted, link) {
        if (other == a || other->id != id)
            continue;
        if (other->distrusted && is_member(ps, id))
            other->replaced = true;
        else
            accepted_free(other);
    }
    a->id = id;
    share_release(&a->handshake);
    struct peer *p = find(ps, id);
    if (p) { /* it is back: no need to wait */
        STR_MUST_COPY(p->greeted, sizeof p->greeted, str_of(address));
        if (!p->member)
            moved(p, address);
        p->retry_ms = RETRY_LEAST_MS;
        dial(p);
    } else if (address[0] && (p = add(ps, id, address)) != NULL) {
        dial(p);
    }
}

static void in_message(void *ctx, uint64_t id, struct str message)
{
    struct accepted *a = ctx, *other, *next;
    /* The loop may report the new link first, and a lost command is not forwarded again. */
    LIST_EACH_SAFE(other, next, &a->peers->accepted, link)
        if (other->replaced && !a->replaced && other->id == id)
            peer_link_drain(other->in); /* which frees it if it has ended */
    LIST_EACH_SAFE(other, next, &a->peers->accepted, link)
        if (other->replaced && !a->replaced && other->id == id)
            accepted_free(other);
    if (message.n && message.p[0] == PEERS_FILE_MESSAGE) {
        if (a->peers->file_message && is_member(a->peers, id))
            a->peers->file_message(a->peers->file_ctx, id, message);
        return;
    }
    int rc = store_receive(a->peers->store, id, message);
    if (rc == -E_CORRUPT) {
        log_err("replica %016llx sent an invalid message: connection closed", (unsigned long long)id);
        loop_defer(a->peers->loop, &a->gone);
    }
}

static void in_closed(void *ctx, int rc, const char *why)
{
    struct accepted *a = ctx;
    if (!a->id && rc != -E_CLOSED)
        log_warn("connection to the peer port: %s", why);
    else if (a->id && !a->replaced)
        store_lost(a->peers->store, a->id);
    accepted_free(a);
}

static const struct peer_link_handlers in_handlers = {
    .opened = in_opened, .message = in_message, .closed = in_closed};

static void evict_handshake(struct share_claim *claim)
{
    accepted_free(LIST_OF(claim, struct accepted, handshake));
}

static const struct client_pool_type handshakes = {"unauthenticated connections to the peer port",
                                                   "close unused connections", HANDSHAKES_MAX, evict_handshake};

static void adopt(struct peers *ps, int fd, const struct net_addr *from)
{
    const struct holder_name holder = holder_of_address(from);
    struct accepted *a = mem_zalloc(sizeof *a);
    struct peer_link_options o = options(ps, &in_handlers, a);
    if (a && peer_link_accept(&o, fd, &a->in) == 0) {
        a->peers = ps;
        loop_task_init(&a->gone, gone, a);
        list_push_back(&ps->accepted, &a->link);
        if (client_pool_take(&ps->handshakes, holder.text, 1, &a->handshake) < 0)
            accepted_free(a);
        return;
    }
    mem_free(a);
    ps->net.ops->close(ps->net.ctx, fd);
}

static void incoming(void *ctx, unsigned events)
{
    struct peers *ps = ctx;
    struct net_addr from;
    int fd;
    (void)events;
    if (ps->net.ops->accept(ps->net.ctx, ps->listen_fd, &fd, &from) == 0)
        adopt(ps, fd, &from);
}

/* ---- a revoked CA ---- */

/* Every link must be authenticated again. A closed link would start an election, so each replica
 * first dials a replacement, once the others have had time to learn of the revocation. */
static void redial(void *ctx)
{
    static const struct peer_link_handlers retiring_handlers = {.closed = retired};
    struct peers *ps = ctx;
    struct peer *p;
    LIST_EACH(p, &ps->peers, link) {
        retired(p, 0, "");
        if (p->out && peer_link_is_open(p->out)) {
            p->retiring = p->out;
            peer_link_set_handlers(p->retiring, &retiring_handlers);
        } else {
            peer_link_free(p->out);
        }
        p->out = NULL;
        dial(p);
    }
    loop_timer_set(ps->loop, &ps->distrust, DISTRUST_MS);
}

static void close_distrusted(void *ctx)
{
    struct peers *ps = ctx;
    struct accepted *a, *next;
    struct peer *p;
    LIST_EACH_SAFE(a, next, &ps->accepted, link)
        if (a->distrusted)
            accepted_free(a);
    LIST_EACH(p, &ps->peers, link)
        retired(p, 0, "");
}

static void set_trust(struct peers *ps, struct str ca_pem)
{
    struct accepted *a;
    if (ps->trust_pem.failed || !pem_contains_all(ca_pem, buf_str(&ps->trust_pem))) {
        LIST_EACH(a, &ps->accepted, link)
            a->distrusted = true;
        loop_timer_set(ps->loop, &ps->redial, REDIAL_MS);
    }
    buf_clear(&ps->trust_pem);
    buf_append_str(&ps->trust_pem, ca_pem);
}

/* ---- the store's side ---- */

static void transport_send(void *ctx, uint64_t to, const struct str *parts, size_t count)
{
    struct peer_link *link = open_link(find(ctx, to));
    if (link && peer_link_send(link, parts, count) < 0)
        return; /* lost, as messages may be */
}

static void transport_members(void *ctx, const struct raft_members *members)
{
    struct peers *ps = ctx;
    struct peer *p, *next;
    LIST_EACH(p, &ps->peers, link)
        p->member = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *m = &members->at[i];
        if (ps->store && m->id == store_id(ps->store))
            continue;
        p = find(ps, m->id);
        if (!p && !(p = add(ps, m->id, m->address))) {
            log_err("out of memory: cannot connect to replica %016llx", (unsigned long long)m->id);
            continue;
        }
        p->member = true;
        moved(p, m->address);
    }
    LIST_EACH_SAFE(p, next, &ps->peers, link)
        if (!p->member && !p->dismissed && !has_greeted(ps, p->id))
            drop(p);
    dial_all(ps);
    changed(ps);
}

static size_t transport_backlog(void *ctx, uint64_t to)
{
    const struct peer *p = find(ctx, to);
    return p && p->out ? peer_link_backlog(p->out) : 0;
}

static void transport_send_now(void *ctx, uint64_t to, struct str message)
{
    struct peers *ps = ctx;
    peer_link_group_send(&ps->dialed, to, message);
}

struct store_transport peers_transport(struct peers *p)
{
    static const struct store_transport_ops ops = {transport_send, transport_members, transport_backlog,
                                                   transport_send_now};
    return (struct store_transport){&ops, p};
}

/* ---- beginning and end ---- */

int peers_new(struct loop *loop, struct net net, struct peers **ret_peers)
{
    struct peers *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    p->loop = loop;
    p->net = net;
    p->listen_fd = -1;
    peer_link_group_init(&p->dialed);
    list_init(&p->peers);
    list_init(&p->accepted);
    client_pool_init(&p->handshakes, &handshakes, loop, (struct client_pool_reporter){0});
    buf_init(&p->trust_pem, TRUST_MAX_BYTES);
    loop_timer_init(&p->redial, redial, p);
    loop_timer_init(&p->distrust, close_distrusted, p);
    loop_fd_init(&p->listen, incoming, p);
    *ret_peers = p;
    return 0;
}

void peers_free(struct peers *ps)
{
    struct peer *p, *next;
    struct accepted *a, *next_accepted;
    if (!ps)
        return;
    LIST_EACH_SAFE(p, next, &ps->peers, link)
        drop(p);
    LIST_EACH_SAFE(a, next_accepted, &ps->accepted, link)
        accepted_free(a);
    loop_fd_remove(ps->loop, &ps->listen);
    if (ps->listen_fd >= 0)
        ps->net.ops->close(ps->net.ctx, ps->listen_fd);
    peer_tls_identity_unref(ps->identity);
    loop_timer_cancel(ps->loop, &ps->redial);
    loop_timer_cancel(ps->loop, &ps->distrust);
    buf_done(&ps->trust_pem);
    mem_free(ps);
}

int peers_start(struct peers *ps, struct store *store, const char *address, int listen_fd)
{
    struct peer *self = find(ps, store_id(store));
    ps->store = store;
    ps->listen_fd = listen_fd;
    STR_MUST_COPY(ps->address, sizeof ps->address, str_of(address));
    if (self)
        drop(self);
    dial_all(ps);
    return listen_fd < 0 || !ps->identity ? 0 : loop_fd_add(ps->loop, &ps->listen, listen_fd, POLL_IN);
}

int peers_identity(struct peers *ps, struct str cert_pem, struct str key_pem, struct str ca_pem, struct err *err)
{
    struct peer_tls_identity *id;
    int rc = peer_tls_identity_new(cert_pem, key_pem, ca_pem, &id, err);
    if (rc < 0)
        return rc;
    bool first = !ps->identity;
    peer_tls_identity_unref(ps->identity); /* connections that are there keep theirs */
    ps->identity = id;
    set_trust(ps, ca_pem);
    dial_all(ps);
    if (first && ps->listen_fd >= 0 && (rc = loop_fd_add(ps->loop, &ps->listen, ps->listen_fd, POLL_IN)) < 0)
        err_set(err, -rc, "peer port: %s", err_text(rc));
    return rc;
}

bool peers_connected(const struct peers *ps, uint64_t id)
{
    return open_link(find(ps, id)) != NULL;
}

int64_t peers_round_trip_ms(const struct peers *ps, uint64_t id)
{
    const struct peer *p = find(ps, id);
    int64_t min_ns = open_link(p) ? INT64_MAX : 0;
    for (unsigned i = 0; min_ns && i < ROUND_TRIPS; i++)
        min_ns = p->recent_ns[i] < min_ns ? p->recent_ns[i] : min_ns;
    return min_ns / 1000000;
}

void peers_write_metrics(const struct peers *ps, struct buf *out)
{
    const struct peer *p;
    char id[17];
    metrics_write_head(out, &round_trip_spec);
    LIST_EACH(p, &ps->peers, link) {
        STR_MUST_FORMAT(id, sizeof id, "%016llx", (unsigned long long)p->id);
        metrics_write_histogram(out, &round_trip_spec, (struct str[]){str_of(id)}, &p->round_trips);
    }
}

static bool is_taken(const struct peers *ps, const char *address)
{
    const struct peer *p;
    LIST_EACH(p, &ps->peers, link)
        if (is_open(p) && cstr_eq(p->target, address))
            return true;
    return cstr_eq(ps->address, address);
}

static void add_hint(struct peer *p, const struct net_addr *at)
{
    for (unsigned i = 0; i < p->hint_count; i++)
        if (net_addr_same_ip(&p->hints[i], at) && p->hints[i].port == at->port)
            return;
    if (p->hint_count < PEERS_HINTS_MAX)
        p->hints[p->hint_count++] = *at;
}

void peers_hint(struct peers *ps, uint64_t id, const struct net_addr *at)
{
    char text[NET_ADDR_TEXT];
    struct peer *p;
    if (is_taken(ps, net_addr_format(at, true, text)))
        return;
    LIST_EACH(p, &ps->peers, link)
        if (p->member && (!id || p->id == id) && !is_open(p) && !cstr_eq(text, p->address) && !cstr_eq(text, p->greeted))
            add_hint(p, at);
}

const char *peers_new_address(const struct peers *ps, uint64_t id)
{
    const struct peer *p = find(ps, id);
    return p && p->member && is_open(p) && cstr_eq(p->target, p->greeted) && !cstr_eq(p->target, p->address) ? p->target : NULL;
}

void peers_on_change(struct peers *ps, void (*fn)(void *ctx), void *ctx)
{
    ps->changed = fn;
    ps->changed_ctx = ctx;
}

void peers_on_file_message(struct peers *ps, void (*fn)(void *ctx, uint64_t from, struct str message), void *ctx)
{
    ps->file_message = fn;
    ps->file_ctx = ctx;
}

void peers_dismiss(struct peers *ps, uint64_t id, const char *address)
{
    struct peer *p = find(ps, id);
    if ((p && p->dismissed) || strlen(address) >= RAFT_ADDRESS_MAX) /* no member ever had such an address */
        return;
    if (!p && !(p = add(ps, id, address)))
        return; /* out of memory: once more at the next call */
    p->dismissed = true;
    if (is_open(p))
        store_dismiss(ps->store, id);
    else
        dial(p);
}
