/* See sim_node.h. */
#include "sim_node.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/waiting.h"

enum { FDS_MAX = 16 };
enum { SIM_UPTIME_S = 3600, SIM_EPOCH_S = 1800000000, SIM_TURN_NS = 20 * 1000 };

struct sim_clock sim_clock;

struct poller {
    struct pollfd fds[FDS_MAX];
    void *tags[FDS_MAX];
    int count;
};

static int64_t poller_monotonic(void *ctx)
{
    (void)ctx;
    return SIM_UPTIME_S * 1000000000ll + sim_clock.passed_ns;
}

static int64_t poller_realtime(void *ctx)
{
    (void)ctx;
    if (sim_clock.frozen_s)
        return sim_clock.frozen_s * 1000000000ll;
    return SIM_EPOCH_S * 1000000000ll + sim_clock.passed_ns;
}

static int poller_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct poller *p = ctx;
    int i = 0;
    while (i < p->count && p->fds[i].fd != fd)
        i++;
    if (events == 0) {
        if (i < p->count) {
            p->count--;
            p->fds[i] = p->fds[p->count];
            p->tags[i] = p->tags[p->count];
        }
        return 0;
    }
    if (i == FDS_MAX)
        return -E_LIMIT;
    if (i == p->count)
        p->count++;
    p->fds[i] = (struct pollfd){
        .fd = fd,
        .events = (short)((events & POLL_IN ? POLLIN : 0) | (events & POLL_OUT ? POLLOUT : 0))};
    p->tags[i] = tag;
    return 0;
}

static int poller_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct poller *p = ctx;
    int n = 0;
    const bool blocks = timeout_ms < 0 || (timeout_ms > 0 && p->count > 0 && waiting_others_busy());
    const int ready = poll(p->fds, (nfds_t)p->count, blocks ? timeout_ms : 0);
    if (!blocks && !sim_clock.manual)
        sim_clock.passed_ns += ready || !timeout_ms ? SIM_TURN_NS : timeout_ms * 1000000ll;
    if (ready <= 0)
        return 0;
    for (int i = 0; i < p->count && n < max; i++) {
        short got = p->fds[i].revents;
        if (got)
            ret_events[n++] =
                (struct poll_event){p->tags[i], (got & POLLIN ? POLL_IN : 0u) |
                                                    (got & POLLOUT ? POLL_OUT : 0u) |
                                                    (got & (POLLERR | POLLHUP) ? POLL_ERR : 0u)};
    }
    return n;
}

static void poller_close(void *ctx)
{
    free(ctx);
}

static const struct poll_ops poller_ops = {
    .monotonic_ns = poller_monotonic,
    .realtime_ns = poller_realtime,
    .set = poller_set,
    .wait = poller_wait,
    .close = poller_close,
};

static void on_fatal(void *ctx, const char *message)
{
    struct sim_node *node = ctx;
    node->fatal_count++;
    snprintf(node->fatal, sizeof(node->fatal), "%s", message);
}

void node_init(struct sim_node *node)
{
    memset(node, 0, sizeof(*node));
    struct poller *p = calloc(1, sizeof(*p));
    assert(p);
    int rc = loop_new((struct poll){&poller_ops, p}, &node->loop);
    assert(rc == 0);
    node->options = (struct store_options){
        .loop = node->loop,
        .on_fatal = on_fatal,
        .ctx = node,
        .segment_bytes = 12 * 1024,
        .snapshot_after_bytes = 8 * 1024,
        .seed = 42,
        .synchronous = true,
    };
}

void node_done(struct sim_node *node)
{
    node_close(node);
    loop_free(node->loop);
}

/* Who wraps the keys is not the store's business: here, XOR with its generation. */
static void key_add(struct sim_node *node, struct seal_keys *k)
{
    struct prng prng;
    assert(k->count < SEAL_KEYS_MAX);
    struct seal_key *key = &k->keys[k->count];
    *key = (struct seal_key){
        .number = k->count ? k->keys[k->count - 1].number + 1 : 1, .generation = 3, .wrapped_size = AEAD_KEY_BYTES};
    prng_init(&prng, node->options.seed + 1000 * ++node->draws);
    for (size_t i = 0; i < AEAD_KEY_BYTES; i++) {
        key->key[i] = (uint8_t)prng_next(&prng);
        key->wrapped[i] = key->key[i] ^ 3;
    }
    k->count++;
    k->changed = true;
}

int node_keys(struct sim_node *node, struct disk disk, bool add, struct seal_keys *ret_keys)
{
    int rc = seal_keys_read(&disk, ret_keys, &node->err);
    for (size_t i = 0; !rc && i < ret_keys->count; i++) {
        struct seal_key *key = &ret_keys->keys[i];
        assert(key->generation == 3 && key->wrapped_size == AEAD_KEY_BYTES);
        for (size_t b = 0; b < AEAD_KEY_BYTES; b++)
            key->key[b] = key->wrapped[b] ^ 3;
    }
    if (!rc && (add || ret_keys->count == 0))
        key_add(node, ret_keys);
    return rc;
}

int node_seal(struct sim_node *node, const struct seal_keys *keys, struct seal **ret_seal)
{
    uint8_t salt[SEAL_SALT_BYTES];
    struct prng prng;
    prng_init(&prng, node->options.seed + 7 * ++node->draws);
    for (size_t i = 0; i < sizeof(salt); i++)
        salt[i] = (uint8_t)prng_next(&prng);
    return seal_new(keys, salt, ret_seal);
}

static void on_rotated(void *ctx, int rc)
{
    struct sim_node *node = ctx;
    node->waiting--;
    (void)rc;
}

int node_rotate(struct sim_node *node)
{
    struct seal_keys keys;
    struct seal *next;
    int rc = node_keys(node, node->options.disk, true, &keys);
    if (!rc)
        rc = node_seal(node, &keys, &next);
    if (!rc)
        rc = store_seal_change(node->store, next, on_rotated, node);
    node->waiting += rc == 0;
    return rc;
}

int node_open(struct sim_node *node, struct disk disk)
{
    assert(!node->store);
    node->options.disk = disk;
    node->options.seal = NULL;
    err_clear(&node->err);
    if (node->sealed) {
        struct seal_keys keys;
        int rc = node_keys(node, disk, false, &keys);
        if (!rc)
            rc = node_seal(node, &keys, &node->options.seal);
        if (rc)
            return rc;
    }
    return store_open(&node->options, &node->store, &node->err);
}

void node_close(struct sim_node *node)
{
    store_close(node->store);
    node->store = NULL;
}

static void on_done(void *ctx, const struct store_result *r)
{
    struct sim_node *node = ctx;
    node->result = *r;
    node->waiting--;
}

void node_settle(struct sim_node *node)
{
    const int turns = node->options.synchronous ? 1000 : TEST_DEADLINE_MS; /* a thread may be slow */
    for (int i = 0; i < turns; i++) {
        int rc = loop_turn(node->loop, node->waiting > 0 ? 1 : 0);
        assert(rc == 0);
        if (node->fatal_count || (node->waiting == 0 && i > 2))
            return;
    }
}

int node_txn(struct sim_node *node, const struct store_compare *c, size_t cn,
             const struct store_op *o, size_t on)
{
    node->waiting++;
    int rc = store_txn(node->store, c, cn, o, on, on_done, node);
    if (rc) {
        node->waiting--;
        return rc;
    }
    node_settle(node);
    return node->waiting ? -E_TIMEOUT : node->result.rc;
}

int node_put(struct sim_node *node, const char *key, const char *value)
{
    struct store_op op = {.key = str_of(key), .value = str_of(value)};
    return node_txn(node, NULL, 0, &op, 1);
}

int node_delete(struct sim_node *node, const char *key)
{
    struct store_op op = {.is_delete = true, .key = str_of(key)};
    return node_txn(node, NULL, 0, &op, 1);
}

const char *node_get(struct sim_node *node, const char *key)
{
    static char text[4096];
    struct store_value *v = store_get(node->store, str_of(key));
    if (!v)
        return NULL;
    assert(v->size < sizeof(text));
    memcpy(text, store_value_bytes(v).p, v->size);
    text[v->size] = 0;
    return text;
}
