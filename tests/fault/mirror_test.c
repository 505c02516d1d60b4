/*
 * Stores on an external etcd (core/mirror), two of them, whose etcd is ours (core/etcd) on a store of its
 * own: all in one loop, over real connections, with a clock that the test pushes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "drivers/net/socket/socket.h"
#include "controlplane/etcd_api/etcd.h"
#include "controlplane/etcd_api/space.h"
#include "controlplane/external_etcd/mirror.h"
#include "tests/unit/drivers/steady_poll.h"
#include "tests/unit/controlplane/store/sim_disk.c"
#include "lib/net/dns.h"

struct plane {
    struct world *world;
    struct store_options options;
    struct store *store;
    bool resigned;
    char fatal[400], trouble[400];
};

struct world {
    struct poll real;
    struct loop *loop;
    int64_t pushed_ns;
    struct sim_disk *disk;
    struct store *below; /* what etcd serves */
    struct etcd *etcd;
    struct net_addr at;
    struct plane planes[2];
    int64_t compaction_ms;
    /* Who knows the name etcd.example: family 0: nobody, and planes have the address. */
    struct net_addr resolver, named[2];
    size_t named_count;
    int resolver_fd, asked;
    struct loop_fd resolver_in;
};

/* ---- the loop ---- */

static int64_t monotonic(void *ctx)
{
    struct world *w = ctx;
    return w->real.ops->monotonic_ns(w->real.ctx) + w->pushed_ns;
}

static int64_t realtime(void *ctx)
{
    struct world *w = ctx;
    return w->real.ops->realtime_ns(w->real.ctx) + w->pushed_ns;
}

static int set(void *ctx, int fd, unsigned events, void *tag)
{
    struct world *w = ctx;
    return w->real.ops->set(w->real.ctx, fd, events, tag);
}

static int wait_events(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct world *w = ctx;
    return w->real.ops->wait(w->real.ctx, timeout_ms, ret_events, max);
}

static void close_poll(void *ctx)
{
    struct world *w = ctx;
    w->real.ops->close(w->real.ctx);
}

#define UNTIL(w, truth)                                                                          \
    do {                                                                                         \
        int64_t end_ns = (w)->real.ops->monotonic_ns((w)->real.ctx) + TEST_DEADLINE_MS * 1000000ll; \
        while (!(truth) && (w)->real.ops->monotonic_ns((w)->real.ctx) < end_ns)                  \
            assert_int_equal(loop_turn((w)->loop, 5), 0);                                        \
        assert_true(truth);                                                                      \
    } while (0)

/* Time passes in steps that leave everybody his turns. */
static void pass(struct world *w, int64_t seconds)
{
    for (int64_t i = 0; i < 2 * seconds; i++) {
        w->pushed_ns += 500 * 1000000ll;
        for (int turn = 0; turn < 10; turn++)
            assert_int_equal(loop_turn(w->loop, turn < 9 ? 0 : 1), 0);
    }
}

/* ---- etcd ---- */

static void fatal_below(void *ctx, const char *message)
{
    (void)ctx;
    fail_msg("%s", message);
}

static void etcd_start(struct world *w)
{
    struct etcd_options o = {.loop = w->loop, .net = net_socket(), .store = w->below, .name = "below", .seed = 5};
    assert_int_equal(o.net.ops->listen(o.net.ctx, &w->at, 16, &o.listen_fd), 0);
    assert_int_equal(o.net.ops->local_addr(o.net.ctx, o.listen_fd, &w->at), 0);
    o.listen = w->at;
    assert_int_equal(etcd_new(&o, &w->etcd), 0);
}

static void etcd_stop(struct world *w)
{
    etcd_free(w->etcd);
    w->etcd = NULL;
}

/* ---- control planes ---- */

static bool deaf; /* what etcd sends is lost, and the connection with it */

static size_t read_limit; /* bytes that each read returns at most; 0: no limit */

static ssize_t hear(void *ctx, int fd, void *p, size_t n)
{
    struct net net = net_socket();
    n = read_limit && read_limit < n ? read_limit : n;
    return deaf ? -E_CLOSED : net.ops->read(ctx, fd, p, n);
}

static struct net net_of_planes(void)
{
    static struct net_ops ops;
    struct net net = net_socket();
    ops = *net.ops;
    ops.read = hear;
    net.ops = &ops;
    return net;
}

static void on_fatal(void *ctx, const char *message)
{
    struct plane *p = ctx;
    snprintf(p->fatal, sizeof p->fatal, "%s", message);
}

static void on_trouble(void *ctx, const char *message)
{
    struct plane *p = ctx;
    snprintf(p->trouble, sizeof p->trouble, "%s", message);
}

static void on_resigned(void *ctx)
{
    struct plane *p = ctx;
    p->resigned = true;
}

static void free_nothing(void *attached)
{
    (void)attached;
}

static int load_names(void *ctx, struct resolve_config *config, struct err *err)
{
    const struct plane *p = ctx;
    (void)err;
    config->resolvers[0] = p->world->resolver;
    config->resolver_count = p->world->resolver.family != 0;
    return 0;
}

static void open_plane(struct plane *p)
{
    struct world *w = p->world;
    struct mirror_endpoint at = {.addr = w->at, .host = "127.0.0.1"};
    if (w->resolver.family)
        at = (struct mirror_endpoint){.addr = {.port = w->at.port}, .host = "etcd.example"};
    struct mirror_options m = {.loop = w->loop,
                               .net = net_of_planes(),
                               .endpoints = &at,
                               .endpoint_count = 1,
                               .prefix = "/test",
                               .name = "plane",
                               .id = (uint64_t)(p - w->planes) + 1,
                               .compaction_ms = w->compaction_ms,
                               .attach_free = free_nothing,
                               .names = {load_names, p},
                               .trouble = on_trouble,
                               .resigned = on_resigned,
                               .ctx = p,
                               .on_fatal = on_fatal,
                               .fatal_ctx = p};
    struct err err = {0};
    p->resigned = false;
    p->options = (struct store_options){.loop = w->loop, .attach_free = free_nothing, .on_fatal = on_fatal, .ctx = p};
    assert_int_equal(mirror_new(&m, &p->options.order), 0);
    assert_int_equal(store_open(&p->options, &p->store, &err), 0);
    assert_int_equal(store_members(p->store)->count, 0);
    mirror_start(&p->options.order, p->store);
}

static void ready(struct plane *p)
{
    UNTIL(p->world, store_members(p->store)->count == 1 && store_leader(p->store));
}

static int begin(void **state)
{
    static const struct poll_ops ops = {monotonic, realtime, set, wait_events, close_poll};
    struct world *w = test_calloc(1, sizeof *w);
    struct store_options o = {.on_fatal = fatal_below, .attach_free = free_nothing, .seed = 3, .synchronous = true};
    struct err err = {0};
    w->disk = sim_disk_new(1);
    w->compaction_ms = 300 * 1000;
    w->at = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
    assert_int_equal(steady_poll_open(&w->real), 0);
    assert_int_equal(loop_new((struct poll){&ops, w}, &w->loop), 0);
    o.loop = w->loop;
    o.disk = sim_disk_port(w->disk);
    assert_int_equal(store_open(&o, &w->below, &err), 0);
    etcd_start(w);
    for (int i = 0; i < 2; i++) {
        w->planes[i].world = w;
        open_plane(&w->planes[i]);
        ready(&w->planes[i]);
    }
    *state = w;
    return 0;
}

static int end(void **state)
{
    struct world *w = *state;
    for (int i = 0; i < 2; i++)
        store_close(w->planes[i].store);
    etcd_free(w->etcd);
    store_close(w->below);
    loop_free(w->loop);
    sim_disk_free(w->disk);
    test_free(w);
    return 0;
}

/* ---- commands ---- */

struct answer {
    struct store_result result;
    int count;
};

static void on_done(void *ctx, const struct store_result *r)
{
    struct answer *a = ctx;
    a->result = *r;
    a->count++;
}

static void on_ready(void *ctx, int rc)
{
    struct answer *a = ctx;
    a->result.rc = rc;
    a->count++;
}

static struct store_result txn(struct plane *p, const struct store_compare *c, size_t cn, const struct store_op *o, size_t on)
{
    struct answer a = {0};
    assert_int_equal(store_txn(p->store, c, cn, o, on, on_done, &a), 0);
    assert_int_equal(a.count, 0); /* never from within */
    UNTIL(p->world, a.count);
    return a.result;
}

static int64_t put(struct plane *p, const char *key, const char *value)
{
    struct store_op op = {.key = str_of(key), .value = str_of(value)};
    struct store_result r = txn(p, NULL, 0, &op, 1);
    assert_int_equal(r.rc, 0);
    assert_int_equal(r.changes, 1);
    return r.revision;
}

static void read_now(struct plane *p)
{
    struct answer a = {0};
    assert_int_equal(store_read(p->store, on_ready, &a), 0);
    UNTIL(p->world, a.count);
    assert_int_equal(a.result.rc, 0);
}

static void has_value(struct plane *p, const char *key, const char *value)
{
    struct store_value *v = store_get(p->store, str_of(key));
    assert_non_null(v);
    assert_true(str_is(store_value_bytes(v), value));
}

/* ---- what is shown ---- */

struct seen {
    int count;
    int64_t revision;
    char keys[400];
};

static void on_event(void *ctx, const struct store_event *e)
{
    struct seen *s = ctx;
    struct str key = store_value_key(e->value ? e->value : e->previous);
    size_t n = strlen(s->keys);
    assert_true(e->revision >= s->revision);
    s->revision = e->revision;
    s->count++;
    snprintf(s->keys + n, sizeof s->keys - n, "%s" STR_FMT " ", e->value ? "" : "-", STR_ARG(key));
}

static void what_one_writes_both_have(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0], *b = &w->planes[1];
    struct seen seen = {0};
    struct store_watch *watch;
    assert_int_equal(store_watch_new(b->store, STR("/x/"), store_revision(b->store), on_event, &seen, &watch), 0);
    int64_t first = put(a, "/x/1", "one");
    has_value(a, "/x/1", "one"); /* who wrote it reads it */
    read_now(b);
    has_value(b, "/x/1", "one");
    int64_t second = put(b, "/x/1", "two");
    assert_true(second > first);
    read_now(a);
    struct store_value *v = store_get(a->store, STR("/x/1"));
    assert_int_equal(v->create_revision, first);
    assert_int_equal(v->mod_revision, second);
    assert_int_equal(v->version, 2);
    struct store_op both[] = {{.is_delete = true, .key = STR("/x/1")}, {.key = STR("/x/2"), .value = STR("")}, {.key = STR("!own"), .value = STR("o")}};
    struct store_result r = txn(a, NULL, 0, both, 3);
    assert_int_equal(r.rc, 0);
    assert_int_equal(r.changes, 3);
    read_now(b);
    assert_null(store_get(b->store, STR("/x/1")));
    has_value(b, "/x/2", "");
    has_value(b, "!own", "o");
    assert_string_equal(seen.keys, "/x/1 /x/1 -/x/1 /x/2 ");
    store_watch_free(watch);
}

static void compares_are_decided_there(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    int64_t revision = put(a, "/c", "v");
    struct store_op op = {.key = STR("/d"), .value = STR("w")};
    struct store_compare c[] = {{.kind = STORE_COMPARE_EXISTS, .key = STR("/c")},
                                {.kind = STORE_COMPARE_VALUE, .key = STR("/c"), .revision = store_hash(STR("v"))},
                                {.kind = STORE_COMPARE_RANGE, .key = STR("/c"), .end = STR("/e"), .revision = revision},
                                {.kind = STORE_COMPARE_MOD_REVISION, .key = STR("/d"), .revision = 0}};
    assert_int_equal(txn(a, c, 4, &op, 1).rc, 0);
    struct store_result r = txn(a, c, 4, &op, 1); /* now /d is there, changed after `revision` */
    assert_int_equal(r.rc, -E_CONFLICT);
    assert_int_equal(r.failed_compare, 2);
    c[1].revision++;
    assert_int_equal(txn(a, c, 4, &op, 1).failed_compare, 1);
    c[0].key = STR("/none");
    assert_int_equal(txn(a, c, 4, &op, 1).failed_compare, 0);
    struct store_op nothing = {.is_delete = true, .key = STR("/none")};
    r = txn(a, NULL, 0, &nothing, 1);
    assert_int_equal(r.rc, 0);
    assert_int_equal(r.changes, 0);
    op.key = STR("none");
    struct answer never = {0};
    assert_int_equal(store_txn(a->store, NULL, 0, &op, 1, on_done, &never), -E_BAD_REQUEST);
}

static void a_command_waits_for_the_value_that_it_compares_with(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    struct answer answers[8] = {0};
    char values[9][12];
    put(a, "/sum", "0");
    for (int i = 0; i < 9; i++)
        snprintf(values[i], sizeof values[i], "%d", i);
    for (int i = 0; i < 8; i++) {
        struct store_compare c = {.kind = STORE_COMPARE_VALUE, .key = STR("/sum"), .revision = store_hash(str_of(values[i]))};
        struct store_op op = {.key = STR("/sum"), .value = str_of(values[i + 1])};
        assert_int_equal(store_txn(a->store, &c, 1, &op, 1, on_done, &answers[i]), 0);
    }
    UNTIL(w, answers[7].count);
    for (int i = 0; i < 8; i++)
        assert_int_equal(answers[i].result.rc, 0);
    has_value(a, "/sum", "8");
}

/* Others use that etcd, too: their revisions are holes in ours, and reads wait for them. */
static void revisions_of_others_are_passed_over(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    struct answer done = {0};
    struct store_op op = {.key = STR("foreign"), .value = STR("x")};
    int64_t before = store_revision(a->store);
    for (int i = 0; i < 3; i++)
        assert_int_equal(store_txn(w->below, NULL, 0, &op, 1, on_done, &done), 0);
    UNTIL(w, done.count == 3);
    read_now(a);
    assert_true(store_revision(a->store) >= before + 3);
    assert_null(store_get(a->store, STR("foreign")));
}

static void one_leads_and_another_when_its_lease_ends(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0], *b = &w->planes[1];
    UNTIL(w, store_leading(a->store) && store_leader(b->store) == 1);
    pass(w, 30); /* it renews its lease */
    assert_true(store_leading(a->store));
    store_close(a->store); /* without a word */
    pass(w, MIRROR_LEASE_S - 2);
    assert_false(store_leading(b->store));
    pass(w, 4);
    UNTIL(w, store_leading(b->store));
    open_plane(a);
    ready(a);
    assert_int_equal(store_leader(a->store), 2);
    mirror_resign(b->options.order.self);
    UNTIL(w, b->resigned);
    UNTIL(w, store_leading(a->store));
    assert_false(store_leading(b->store));
}

/* Its clock says when the lease ends, not etcd, which it cannot ask. */
static void a_leader_without_etcd_ceases_to_lead(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    UNTIL(w, store_leading(a->store));
    etcd_stop(w);
    pass(w, MIRROR_LEASE_S - 1);
    assert_false(store_leading(a->store));
    assert_true(strstr(a->trouble, "connection refused") != NULL);
    struct answer done = {0}, read = {0};
    struct store_op op = {.key = STR("/late"), .value = STR("")};
    assert_int_equal(store_txn(a->store, NULL, 0, &op, 1, on_done, &done), 0);
    assert_int_equal(store_read(a->store, on_ready, &read), 0);
    pass(w, 10);
    assert_int_equal(done.result.rc, -E_UNAVAILABLE); /* nothing was done */
    assert_int_equal(read.result.rc, -E_UNAVAILABLE);
    etcd_start(w);
    pass(w, 3);
    UNTIL(w, !a->trouble[0]);
    put(a, "/late", "now");
    UNTIL(w, store_leader(a->store) && store_leader(w->planes[1].store));
}

/* The answer is lost after the command was done: it is found in the state, and done once. */
static void a_lost_answer_is_found_in_the_state(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    struct answer put_answer = {0}, delete_answer = {0};
    put(a, "/gone", "x");
    struct store_op op = {.key = STR("/lost"), .value = STR("found")}, away = {.is_delete = true, .key = STR("/gone")};
    int64_t before = store_revision(w->below);
    assert_int_equal(store_txn(a->store, NULL, 0, &op, 1, on_done, &put_answer), 0);
    assert_int_equal(store_txn(a->store, NULL, 0, &away, 1, on_done, &delete_answer), 0);
    while (store_revision(w->below) < before + 2)
        assert_int_equal(loop_turn(w->loop, 0), 0);
    int64_t done_at = store_revision(w->below);
    assert_int_equal(put_answer.count + delete_answer.count, 0);
    deaf = true;
    etcd_stop(w);
    UNTIL(w, a->trouble[0] && w->planes[1].trouble[0]);
    deaf = false;
    etcd_start(w);
    UNTIL(w, put_answer.count && delete_answer.count);
    assert_int_equal(put_answer.result.rc, 0);
    assert_true(put_answer.result.revision <= done_at);
    assert_int_equal(delete_answer.result.rc, -E_TIMEOUT); /* perhaps done, perhaps by another */
    has_value(a, "/lost", "found");
    assert_int_equal(store_get(a->store, STR("/lost"))->version, 1);
}

static void the_leader_compacts_every_five_minutes(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    UNTIL(w, store_leading(a->store));
    assert_null(store_get(w->below, STR(SPACE_COMPACTED)));
    int64_t then = put(a, "/k", "1");
    pass(w, 301); /* remembers where it is */
    int64_t later = put(a, "/k", "2");
    pass(w, 301); /* compacts up to there */
    struct store_value *v = store_get(w->below, STR(SPACE_COMPACTED));
    assert_non_null(v);
    int64_t compacted = space_i64(store_value_bytes(v).p);
    assert_true(compacted >= then && compacted < later);
}

static void compaction_can_be_turned_off(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0];
    UNTIL(w, store_leading(a->store));
    store_close(a->store);
    w->compaction_ms = 0;
    open_plane(a);
    ready(a);
    UNTIL(w, store_leading(a->store));
    put(a, "/k", "1");
    pass(w, 610);
    assert_true(store_leading(a->store));
    assert_null(store_get(w->below, STR(SPACE_COMPACTED)));
}

/* About 20 KB/s, so that one message takes far longer than any timeout. */
static void a_slow_link_is_not_a_stalled_one(void **state)
{
    static char value[600 * 1024];
    struct world *w = *state;
    struct plane *a = &w->planes[0], *b = &w->planes[1];
    struct answer done = {0};
    memset(value, 'x', sizeof value - 1);
    struct store_op op = {.key = STR("/large"), .value = str_of(value)};
    store_close(b->store);
    read_limit = 1024;
    assert_int_equal(store_txn(a->store, NULL, 0, &op, 1, on_done, &done), 0);
    int seconds = 0;
    for (; !done.count && seconds < 200; seconds++)
        pass(w, 1);
    assert_int_equal(done.result.rc, 0);
    assert_in_range(seconds, 20, 199);
    open_plane(b); /* the first load */
    for (seconds = 0; !store_members(b->store)->count && seconds < 200; seconds++) {
        pass(w, 1);
        assert_string_equal(b->trouble, "");
    }
    read_limit = 0;
    has_value(b, "/large", value);
}

static bool has_same(void *ctx, struct store_value *v)
{
    struct store_value *other = store_get(ctx, store_value_key(v));
    assert_non_null(other);
    assert_true(str_eq(store_value_bytes(v), store_value_bytes(other)));
    assert_int_equal(v->mod_revision, other->mod_revision);
    assert_int_equal(v->create_revision, other->create_revision);
    assert_int_equal(v->version, other->version);
    return true;
}

static void same_state(struct plane *a, struct plane *b)
{
    struct store_snapshot *snap[2];
    read_now(a);
    read_now(b);
    assert_int_equal(store_snapshot_take(a->store, &snap[0]), 0);
    assert_int_equal(store_snapshot_take(b->store, &snap[1]), 0);
    assert_int_equal(store_snapshot_count(snap[0], STR(""), STR("")), store_snapshot_count(snap[1], STR(""), STR("")));
    store_snapshot_range(snap[0], STR(""), STR(""), has_same, b->store);
    store_snapshot_release(snap[0]);
    store_snapshot_release(snap[1]);
}

/* Here, or in etcd: what was acknowledged is there, and both have the same. */
static void the_nth_allocation_may_fail(void **state)
{
    struct world *w = *state;
    struct plane *a = &w->planes[0], *b = &w->planes[1];
    for (unsigned n = 1; n < 200; n++) {
        char key[20];
        struct answer done = {0}, read = {0};
        snprintf(key, sizeof key, "/n/%u", n % 7);
        struct store_op op = {.key = str_of(key), .value = str_of(key), .is_delete = n % 3 == 0};
        mem_fail_nth(n);
        bool given = store_txn(a->store, NULL, 0, &op, 1, on_done, &done) == 0;
        bool asked = store_read(b->store, on_ready, &read) == 0;
        for (int i = 0; (given && !done.count) || (asked && !read.count); i++) {
            assert_true(i < 5000);
            w->pushed_ns += i > 20 ? 50 * 1000000 : 0;
            assert_int_equal(loop_turn(w->loop, 1), 0);
        }
        mem_fail_nth(0);
        if (given && !done.result.rc && !op.is_delete)
            assert_true(store_get(a->store, op.key)->mod_revision >= done.result.revision);
        assert_string_equal(a->fatal, "");
        assert_string_equal(b->fatal, "");
    }
    pass(w, 3);
    same_state(a, b);
}

/* ---- names ---- */

static void answer_name(void *ctx, unsigned events)
{
    struct world *w = ctx;
    struct net net = net_socket();
    struct net_addr from;
    char bytes[512];
    (void)events;
    ssize_t n = net.ops->recv_from(net.ctx, w->resolver_fd, bytes, sizeof bytes, &from);
    struct dns_query q;
    struct dns_record r[2] = {{.type = DNS_A, .addr = w->named[0]}, {.type = DNS_A, .addr = w->named[1]}};
    struct dns_answer a = {.records = r};
    struct buf out CLEANUP_BUF;
    buf_init(&out, 512);
    if (n <= 0)
        return;
    assert_int_equal(dns_query_parse(str_make(bytes, (size_t)n), &q), 0);
    assert_string_equal(q.name, "etcd.example");
    a.record_count = q.type == DNS_A ? w->named_count : 0;
    w->asked += q.type == DNS_A;
    dns_answer_write(&out, &q, &a, 512);
    net.ops->send_to(net.ctx, w->resolver_fd, buf_str(&out).p, buf_len(&out), &from);
}

static void names_are_asked_for_again_and_all_addresses_are_tried(void **state)
{
    struct world *w = *state;
    struct plane *p = &w->planes[0];
    struct net net = net_socket();
    struct net_addr at = {.family = 4, .ip = {127, 0, 0, 1}};
    store_close(p->store);
    assert_int_equal(net.ops->udp_open(net.ctx, &at, &w->resolver_fd), 0);
    assert_int_equal(net.ops->local_addr(net.ctx, w->resolver_fd, &w->resolver), 0);
    loop_fd_init(&w->resolver_in, answer_name, w);
    assert_int_equal(loop_fd_add(w->loop, &w->resolver_in, w->resolver_fd, POLL_IN), 0);
    w->named[0] = (struct net_addr){.family = 4, .ip = {127, 0, 0, 9}}; /* nobody is there */
    w->named[1] = w->at;
    w->named_count = 2;
    open_plane(p);
    ready(p);
    put(p, "/x/1", "one");
    assert_int_equal(w->asked, 1);
    /* etcd moves, and its name with it. */
    etcd_stop(w);
    w->at.ip[3] = 3;
    etcd_start(w);
    w->named[0] = w->at;
    w->named_count = 1;
    UNTIL(w, w->asked > 1);
    put(p, "/x/2", "two");
    assert_string_equal(p->fatal, "");
    store_close(p->store);
    loop_fd_remove(w->loop, &w->resolver_in);
    net.ops->close(net.ctx, w->resolver_fd);
    w->resolver.family = 0;
    open_plane(p);
    ready(p);
}

/* ---- an etcd that was set back ---- */

/* etcd is served another store: the same cluster by its id, with another past. */
static void replace_below(struct world *w, int writes)
{
    struct store_options o = {.loop = w->loop, .on_fatal = fatal_below, .attach_free = free_nothing, .seed = 3, .synchronous = true};
    struct err err = {0};
    etcd_stop(w);
    store_close(w->below);
    sim_disk_free(w->disk);
    w->disk = sim_disk_new(1);
    o.disk = sim_disk_port(w->disk);
    assert_int_equal(store_open(&o, &w->below, &err), 0);
    for (int i = 0; i < writes; i++) {
        struct store_op op = {.key = STR("/other"), .value = STR("x")};
        struct answer a = {0};
        UNTIL(w, store_leader(w->below));
        assert_int_equal(store_txn(w->below, NULL, 0, &op, 1, on_done, &a), 0);
        UNTIL(w, a.count);
    }
    etcd_start(w);
}

static void a_state_that_was_set_back_is_noticed(void **state)
{
    struct world *w = *state;
    for (int i = 0; i < 2; i++) {
        struct plane *p = &w->planes[i];
        put(p, "/x/1", "one");
        put(p, "/x/1", "two");
        replace_below(w, i ? 100 : 0); /* fewer revisions than were seen; more, but others */
        UNTIL(w, p->fatal[0]);
        assert_non_null(strstr(p->fatal, "restored from a snapshot"));
        for (int k = 0; k < 2; k++) {
            UNTIL(w, w->planes[k].fatal[0]);
            store_close(w->planes[k].store);
            w->planes[k].fatal[0] = 0;
            open_plane(&w->planes[k]);
        }
        ready(&w->planes[0]);
        ready(&w->planes[1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_one_writes_both_have, begin, end),
        cmocka_unit_test_setup_teardown(compares_are_decided_there, begin, end),
        cmocka_unit_test_setup_teardown(a_command_waits_for_the_value_that_it_compares_with, begin, end),
        cmocka_unit_test_setup_teardown(revisions_of_others_are_passed_over, begin, end),
        cmocka_unit_test_setup_teardown(one_leads_and_another_when_its_lease_ends, begin, end),
        cmocka_unit_test_setup_teardown(a_leader_without_etcd_ceases_to_lead, begin, end),
        cmocka_unit_test_setup_teardown(a_lost_answer_is_found_in_the_state, begin, end),
        cmocka_unit_test_setup_teardown(the_leader_compacts_every_five_minutes, begin, end),
        cmocka_unit_test_setup_teardown(compaction_can_be_turned_off, begin, end),
        cmocka_unit_test_setup_teardown(a_slow_link_is_not_a_stalled_one, begin, end),
        cmocka_unit_test_setup_teardown(names_are_asked_for_again_and_all_addresses_are_tried, begin, end),
        cmocka_unit_test_setup_teardown(a_state_that_was_set_back_is_noticed, begin, end),
        cmocka_unit_test_setup_teardown(the_nth_allocation_may_fail, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
