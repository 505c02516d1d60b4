/*
 * Requests to the etcd API over gRPC, on a real store. One step per line: a letter from `methods`,
 * or `s` (3 seconds pass) or `z` (all calls are cancelled). A capital letter also runs the loop, so
 * others are concurrent with the next step. The rest of the line is the message:
 *
 *   1=5  1=-5    a varint; > and < are the largest and the smallest int64
 *   2"text"      bytes; ~ is NUL, and * is half of the longest key
 *   3{...}       a message
 *   !bytes       raw bytes, to the end of the line
 *
 * Properties:
 *  1. A unary call ends, with one well-formed response if it succeeds and none otherwise.
 *  2. The API server's objects are neither changed nor returned.
 *  3. The events of a watch of all keys are in order and add up to the final state.
 *  4. No key outlives its lease.
 */
#include <ctype.h>

#include "controlplane/etcd_api/etcd.h"
#include "controlplane/etcd_api/space.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/codec/protowire.h"
#include "lib/net/http/grpc_client.h"
#include "tests/fuzz/simulation.h"
#include "tests/unit/controlplane/store/sim_disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { STEPS = 32, PORT = 2379, MESSAGE_BYTES = 64 << 10, DEPTH_MAX = 24 };
enum { WATCH_EVENTS = 11, EVENT_TYPE = 1, EVENT_KV = 2, KV_KEY = 1, KV_MOD_REVISION = 3 };
#define OBJECT_KEY   STR("/core/secrets/default/it")
#define OBJECT_VALUE STR("no\nscript\ncan\nwrite\nthis")

static const struct method {
    char letter;
    const char *path;
    enum { UNARY, BIDIRECTIONAL } kind;
} methods[] = {
    {'w', "/etcdserverpb.Watch/Watch", BIDIRECTIONAL},
    {'r', "/etcdserverpb.KV/Range", UNARY},
    {'p', "/etcdserverpb.KV/Put", UNARY},
    {'t', "/etcdserverpb.KV/Txn", UNARY},
    {'d', "/etcdserverpb.KV/DeleteRange", UNARY},
    {'c', "/etcdserverpb.KV/Compact", UNARY},
    {'g', "/etcdserverpb.Lease/LeaseGrant", UNARY},
    {'v', "/etcdserverpb.Lease/LeaseRevoke", UNARY},
    {'k', "/etcdserverpb.Lease/LeaseKeepAlive", BIDIRECTIONAL},
    {'i', "/etcdserverpb.Lease/LeaseTimeToLive", UNARY},
    {'l', "/etcdserverpb.Lease/LeaseLeases", UNARY},
    {'a', "/etcdserverpb.Maintenance/Alarm", UNARY},
    {'u', "/etcdserverpb.Maintenance/Status", UNARY},
    {'f', "/etcdserverpb.Maintenance/Defragment", UNARY},
    {'h', "/etcdserverpb.Maintenance/HashKV", UNARY},
    {'n', "/etcdserverpb.Maintenance/Snapshot", UNARY},
    {'o', "/etcdserverpb.Maintenance/MoveLeader", UNARY},
    {'m', "/etcdserverpb.Cluster/MemberList", UNARY},
    {'j', "/etcdserverpb.Cluster/MemberAdd", UNARY},
    {'x', "/etcdserverpb.Cluster/MemberRemove", UNARY},
    {'e', "/etcdserverpb.Cluster/MemberPromote", UNARY},
};

struct call {
    const struct method *method;
    struct grpc_client_call *open;
    unsigned responses;
};

static struct world {
    struct simulation sim;
    struct sim_disk *disk;
    struct store *store;
    struct etcd *etcd;
    struct grpc_client *client;
    struct call calls[STEPS], observer;
    struct map observed; /* key to mod_revision */
    uint64_t observed_revision;
    int64_t object_revision;
} world;

/* ---- messages ---- */

static bool skip(struct str *rest, char c)
{
    const bool found = rest->n && rest->p[0] == c;
    *rest = str_make(rest->p + found, rest->n - found);
    return found;
}

static char take(struct str *rest)
{
    rest->n--;
    return *rest->p++;
}

static uint64_t take_number(struct str *rest)
{
    const bool negative = skip(rest, '-');
    uint64_t n = skip(rest, '>') ? INT64_MAX : skip(rest, '<') ? (uint64_t)INT64_MIN : 0;
    while (rest->n && isdigit((uint8_t)rest->p[0]))
        n = n * 10 + (uint64_t)(take(rest) - '0');
    return negative ? -n : n;
}

static void encode_text(struct buf *out, struct str *rest)
{
    while (rest->n && !skip(rest, '"'))
        if (skip(rest, '*'))
            buf_printf(out, "%*s", SPACE_KEY_MAX / 2, "");
        else
            buf_putc(out, skip(rest, '~') ? 0 : take(rest));
}

static void encode(struct buf *out, struct str *rest, int depth)
{
    while (rest->n && !skip(rest, '}')) {
        const uint32_t number = (uint16_t)take_number(rest);
        struct buf inner CLEANUP_BUF;
        buf_init(&inner, MESSAGE_BYTES);
        if (skip(rest, '=')) {
            protowire_put_varint(out, number << 3 | PROTOWIRE_VARINT);
            protowire_put_varint(out, take_number(rest));
        } else if (skip(rest, '"')) {
            encode_text(&inner, rest);
            protowire_put_bytes_always(out, number, buf_str(&inner));
        } else if (depth < DEPTH_MAX && skip(rest, '{')) {
            encode(&inner, rest, depth + 1);
            protowire_put_bytes_always(out, number, buf_str(&inner));
        } else if (rest->n && take(rest) == '!') {
            buf_append_str(out, *rest);
            rest->n = 0;
        }
    }
}

static struct protowire_field field_of(struct str message, uint32_t number)
{
    struct protowire_field f;
    while (protowire_next(&message, &f) > 0)
        if (f.number == number)
            return f;
    return (struct protowire_field){0};
}

/* ---- calls ---- */

static void observe(struct str event)
{
    const struct str kv = field_of(event, EVENT_KV).bytes, key = field_of(kv, KV_KEY).bytes;
    const uint64_t revision = field_of(kv, KV_MOD_REVISION).value;
    ASSERT(key.n && revision >= world.observed_revision);
    world.observed_revision = revision;
    if (field_of(event, EVENT_TYPE).value)
        ASSERT(map_remove(&world.observed, key));
    else
        ASSERT(map_set(&world.observed, key, (void *)(uintptr_t)revision, NULL) == 0);
}

static void on_message(void *ctx, struct str message)
{
    struct call *c = ctx;
    struct protowire_field f;
    c->responses++;
    ASSERT(str_find(message, OBJECT_VALUE) < 0);
    while (message.n) {
        ASSERT(protowire_next(&message, &f) > 0);
        if (c == &world.observer && f.number == WATCH_EVENTS)
            observe(f.bytes);
    }
}

static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct call *c = ctx;
    log_debug("%s: status %d %s", c->method->path, status, message);
    ASSERT(c->open && !lost && c != &world.observer);
    ASSERT(c->method->kind != UNARY || c->responses == (status == GRPC_OK));
    c->open = NULL;
}

static void send_request(struct call *c, const struct method *method, struct str text)
{
    static const struct grpc_client_handlers handlers = {on_message, on_end};
    struct buf message CLEANUP_BUF;
    buf_init(&message, MESSAGE_BYTES);
    encode(&message, &text, 0);
    const struct grpc_client_request r = {
        .path = method->path, .message = buf_str(&message), .more = method->kind == BIDIRECTIONAL};
    for (const struct call *old = world.calls; r.more && old < world.calls + STEPS; old++)
        if (old->open && old->method == method) {
            ASSERT(grpc_client_write(old->open, r.message) == 0);
            return;
        }
    c->method = method;
    ASSERT(grpc_client_send(world.client, &r, &handlers, c, &c->open) == 0);
}

static void run_step(struct call *c, struct str line)
{
    const int first = (uint8_t)take(&line), letter = tolower(first);
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++)
        if (methods[i].letter == letter)
            send_request(c, &methods[i], line);
    if (letter == 's')
        simulation_skip(&world.sim, 3000);
    for (struct call *old = world.calls; letter == 'z' && old < c; old++) {
        grpc_client_cancel(old->open);
        old->open = NULL;
    }
    if (isupper(first))
        simulation_settle(&world.sim);
}

/* ---- the server ---- */

static void on_failure(void *ctx, const char *message)
{
    (void)ctx;
    log_err("%s", message);
    ASSERT(!"the store and the connection keep working");
}

static void on_stored(void *ctx, const struct store_result *r)
{
    ASSERT(r->rc == 0);
    *(int64_t *)ctx = r->revision;
}

static void on_opened(void *ctx)
{
    send_request(ctx, &methods[0], STR("1{1\"~\" 2\"~\"}"));
}

static void start(struct world *w)
{
    *w = (struct world){.disk = sim_disk_new(1)};
    simulation_init(&w->sim);
    const struct store_op object = {.key = OBJECT_KEY, .value = OBJECT_VALUE};
    const struct store_options store = {.disk = sim_disk_port(w->disk),
                                        .loop = w->sim.loop,
                                        .on_fatal = on_failure,
                                        .history_revisions = 12,
                                        .segment_bytes = 16 << 10,
                                        .seed = 1,
                                        .synchronous = true};
    ASSERT(store_open(&store, &w->store, NULL) == 0);
    ASSERT(store_txn(w->store, NULL, 0, &object, 1, on_stored, &w->object_revision) == 0);
    const struct etcd_options server = {.loop = w->sim.loop,
                                        .net = w->sim.net,
                                        .store = w->store,
                                        .name = "n1",
                                        .listen = streams_address(0, PORT),
                                        .listen_fd = streams_listen(w->sim.streams, 0, PORT)};
    const struct grpc_client_options client = {.loop = w->sim.loop,
                                               .net = w->sim.net,
                                               .authority = "n1",
                                               .opened = on_opened,
                                               .closed = on_failure,
                                               .ctx = &w->observer};
    ASSERT(etcd_new(&server, &w->etcd) == 0);
    ASSERT(grpc_client_new(&client, &server.listen, &w->client) == 0);
    simulation_settle(&w->sim);
    ASSERT(w->observer.responses == 1);
}

static bool check_value(void *arena, struct store_value *v)
{
    const struct str key = store_value_key(v);
    struct str lease;
    ASSERT(key.p[0] == 'E' || v->mod_revision == world.object_revision);
    if (!str_starts(key, STR(SPACE_KEYS)))
        return true;
    ASSERT((intptr_t)map_remove(&world.observed, space_key(v)) == v->mod_revision);
    if (space_lease(v))
        ASSERT(space_lease_key(arena, space_lease(v), &lease) == 0 &&
               store_get(world.store, lease));
    return true;
}

static void check_final_state(void)
{
    struct arena arena CLEANUP_ARENA;
    struct store_snapshot *snapshot;
    arena_init(&arena, 1 << 20);
    for (const struct call *c = world.calls; c < world.calls + STEPS; c++)
        ASSERT(!c->open || c->method->kind == BIDIRECTIONAL);
    ASSERT(store_snapshot_take(world.store, &snapshot) == 0);
    store_snapshot_range(snapshot, STR(""), STR(""), check_value, &arena);
    store_snapshot_release(snapshot);
    ASSERT(!world.observed.count && store_get(world.store, OBJECT_KEY));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str rest = str_make(data, size), line;
    start(&world);
    for (int i = 0; i < STEPS && str_split(&rest, '\n', &line); i++)
        if (line.n)
            run_step(&world.calls[i], line);
    simulation_settle(&world.sim);
    check_final_state();
    grpc_client_free(world.client);
    etcd_free(world.etcd);
    store_close(world.store);
    sim_disk_free(world.disk);
    map_done(&world.observed, NULL);
    simulation_done(&world.sim);
    return 0;
}
