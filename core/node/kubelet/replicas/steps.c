/* Performs the arbiter's steps through the runtime. The copy is inspected after each of them. */
#include <stdlib.h>

#include "kube/volume/replicated.h"
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/fd.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_space.h"

enum { RETRY_FIRST_MS = 500, RETRY_MAX_MS = 30 * 1000, CONNECT_MAX_MS = 10 * 1000 };
enum { INSPECT_MS = 60 * 1000, INSPECT_AGAIN_MS = 2 * 1000 };
enum { REBUILD_BEGINS_MS = 15 * 1000 };

static const struct {
    enum replica_action action;
    const char *text; /* for the log, and after "cannot" */
} steps[] = {
    [REPLICA_STEP_PROMOTE] = {REPLICA_PROMOTE, "promote the copy"},
    [REPLICA_STEP_JOIN] = {REPLICA_JOIN, "attach the copy"},
    [REPLICA_STEP_CONNECT] = {REPLICA_CONNECT, "connect"},
    [REPLICA_STEP_DISCONNECT] = {REPLICA_DISCONNECT, "disconnect"},
    [REPLICA_STEP_MOUNT] = {REPLICA_MOUNT, "mount the volume"},
    [REPLICA_STEP_UNMOUNT] = {REPLICA_UNMOUNT, "unmount the volume"},
    [REPLICA_STEP_DEMOTE] = {REPLICA_DEMOTE, "demote the copy"},
    [REPLICA_STEP_ABANDON] = {REPLICA_ABANDON, "abandon the suspended writes"},
    [REPLICA_STEP_DOWN] = {REPLICA_DOWN, "remove the device"},
    [REPLICA_STEP_KEEP] = {.text = "keep the deleted copy"},
    [REPLICA_STEP_ERASE] = {.text = "erase the copy"},
};

static struct replica_call call_of(const struct replica *r, enum replica_action action)
{
    return (struct replica_call){.action = action,
                                 .name = r->name,
                                 .directory = r->directory ? r->directory : "",
                                 .port = r->port,
                                 .device_bytes = r->stored.device_bytes,
                                 .secret = ""};
}

/* ---- the state file ---- */

static struct str state_text(struct arena *a, const struct replica_state_file *s)
{
    struct json *state = json_new(a, JSON_OBJECT);
    const char *id = arena_printf(a, "%016llx", (unsigned long long)s->id);
    json_set_i64(a, state, "epoch", (int64_t)s->epoch);
    json_set_cstr(a, state, "epochID", id ? id : "");
    json_set_bool(a, state, "sole", s->sole);
    json_set_i64(a, state, "deviceBytes", s->device_bytes);
    json_set_cstr(a, state, "peer", s->peer);
    return str_of(node_json_text(a, state));
}

static bool parse_state(struct arena *a, struct str text, struct replica_state_file *ret_state)
{
    struct json *state;
    if (json_parse(a, text, NULL, &state, NULL) < 0)
        return false;
    struct replica_state_file s = {.epoch = (uint64_t)json_path_i64(state, "epoch", 0),
                                   .id = strtoull(json_path_cstr(state, "epochID"), NULL, 16),
                                   .sole = json_path_bool(state, "sole", false),
                                   .device_bytes = json_path_i64(state, "deviceBytes", 0)};
    if (!s.id || !str_copy(s.peer, sizeof s.peer, json_path_str(state, "peer")))
        return false;
    *ret_state = s;
    return true;
}

/* ---- inspection ---- */

static int take_inspection(struct replica *r, int fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct str fields, state, status = STR("");
    struct drbd_status device;
    int rc = fd_read_all(fd, LIMIT_BODY_BYTES, &a, &fields, err);
    if (rc < 0)
        return rc;
    field_get(fields, REPLICA_FIELD_STATUS, &status);
    if ((rc = drbd_status_find(status, r->port, &device, err)) < 0)
        return rc;
    const bool present = field_get(fields, REPLICA_FIELD_STATE, &state);
    if (!present)
        r->stored = (struct replica_state_file){0};
    else if (!parse_state(&a, state, &r->stored))
        return err_set(err, E_CORRUPT, "%s/state is damaged", replica_path(r, &a));
    if (present != (r->presence == REPLICA_PRESENT))
        volume_space_invalidate(r->all->node->volume_space);
    r->presence = present ? REPLICA_PRESENT : REPLICA_ABSENT;
    replica_observe(r, &device);
    r->generation = field_get_u64(fields, REPLICA_FIELD_GENERATION, 0);
    if (!r->files.busy)
        r->mounted = field_get_u64(fields, REPLICA_FIELD_MOUNTED, 0);
    return 0;
}

static void inspected(void *ctx, const struct runtime_result *result,
                      const struct runtime_streams *s)
{
    struct replica *r = ctx;
    struct err err = {0};
    const int rc = result->rc < 0 ? err_set(&err, -result->rc, "%s", result->message)
                                  : take_inspection(r, s->out, &err);
    fd_close(result->rc < 0 ? -1 : s->out);
    r->devices.busy = false;
    if (rc < 0 && !cstr_eq(err.text, r->unreadable.text))
        log_warn("replicated volume %s: %s", r->name, err.text);
    if (rc < 0) {
        r->presence = REPLICA_UNREADABLE;
        r->device_known = false;
    }
    r->unreadable = err;
    r->inspect_ms = replica_now_ms(r) + (rc < 0 ? INSPECT_AGAIN_MS : INSPECT_MS);
    r->inspected_ms = replica_now_ms(r);
}

void replica_inspect(struct replica *r, const struct json *object)
{
    const struct runtime *rt = r->all->node->runtime;
    struct replica_call call = call_of(r, REPLICA_INSPECT);
    call.undelete = object && !json_path_str(object, "spec.deletion").n;
    r->devices.busy = true;
    if (r->directory)
        rt->ops->replica(rt->self, &call, inspected, r);
    else
        inspected(r, &(struct runtime_result){-E_UNAVAILABLE, "its data disk is not ready"}, NULL);
}

/* ---- results ---- */

static void note_result(struct replica *r, struct replica_lane *lane,
                        const struct runtime_result *result)
{
    lane->busy = false;
    lane->failure = (struct err){0};
    lane->retry_ms = 0;
    replicas_hurry(r->all);
    replica_wake(r);
    if (result->rc == 0) {
        backoff_reset(&lane->backoff);
        return;
    }
    err_set(&lane->failure, -result->rc, "cannot %s: %s", steps[lane->step].text, result->message);
    log_warn("replicated volume %s: %s", r->name, lane->failure.text);
    lane->retry_ms = replica_now_ms(r) + backoff_next(&lane->backoff, RETRY_FIRST_MS, RETRY_MAX_MS);
}

static void device_changed(void *ctx, const struct runtime_result *result)
{
    struct replica *r = ctx;
    const enum replica_step step = r->devices.step;
    note_result(r, &r->devices, result);
    if (step == REPLICA_STEP_PROMOTE || step == REPLICA_STEP_JOIN) {
        r->alone_ms = r->suspended_ms = r->connect_ms = 0;
        backoff_reset(&r->connect_backoff);
    }
    r->unmounted &= step != REPLICA_STEP_DEMOTE || result->rc == 0;
    r->swept |= step == REPLICA_STEP_ERASE && result->rc == 0;
    r->device_known = false;
    if (r->text)
        replica_inspect(r, NULL);
}

static void device_called(void *ctx, const struct runtime_result *result,
                          const struct runtime_streams *s)
{
    (void)s;
    device_changed(ctx, result);
}

static void files_called(void *ctx, const struct runtime_result *result,
                         const struct runtime_streams *s)
{
    struct replica *r = ctx;
    const bool mounts = r->files.step == REPLICA_STEP_MOUNT;
    (void)s;
    note_result(r, &r->files, result);
    r->unmounted = !mounts && result->rc == 0;
    if (result->rc == 0) {
        r->mounted = mounts;
        r->mounted_bytes = mounts ? r->files.device_bytes : 0;
    }
}

/* ---- arguments ---- */

/* With the built-in pod network, its first address is the node's, and takes its tunnel. */
struct net_addr replicas_own_address(const struct node *n)
{
    if (network_by_plugins(n->network))
        return n->o.addrs[0];
    if (!network_up(n->network) || !network_range(n->network))
        return (struct net_addr){0};
    struct net_addr address = net_prefix_base(network_range(n->network));
    address.ip[address.family == 4 ? 3 : 15]++;
    return address;
}

bool replica_addresses(const struct replica *r, const struct json *object, struct net_addr ret[2])
{
    const struct node *n = r->all->node;
    const struct str names[] = {str_of(n->o.node_name),
                                replicated_peer(object, str_of(n->o.node_name))};
    memset(ret, 0, 2 * sizeof *ret);
    for (size_t i = 0; i < 2; i++) {
        struct net_addr address;
        if (net_addr_parse(json_path_str(replicated_report(object, names[i]), "address"), false,
                           &address) < 0)
            return false;
        ret[i].family = address.family;
        ret[i].port = r->port;
        memcpy(ret[i].ip, address.ip, sizeof address.ip);
    }
    return true;
}

static bool derive(const struct replica *r, const char *purpose, uint8_t ret_key[SHA256_BYTES])
{
    return r->has_key && purpose &&
           hmac_sha256(str_make(r->key, sizeof r->key), str_of(purpose), ret_key) == 0;
}

static bool prepare_connect(struct replica *r, struct arena *a, const struct json *object,
                            struct replica_call *call)
{
    struct replica_state_file state = r->stored;
    struct net_addr both[2];
    uint8_t secret[SHA256_BYTES];
    char *digits = arena_zalloc(a, REPLICA_SECRET_DIGITS + 1);
    if (replica_now_ms(r) < r->connect_ms || !digits || !replica_addresses(r, object, both) ||
        !derive(r, arena_printf(a, "connection %016llx", (unsigned long long)state.id), secret))
        return false;
    hex_encode(digits, secret, REPLICA_SECRET_DIGITS / 2);
    state.sole = false;
    call->state = state_text(a, &state);
    call->secret = digits;
    call->address = both[0];
    call->peer_address = both[1];
    r->addresses = str_hash(str_make(both, sizeof both));
    if (r->connect_backoff.failures)
        r->key_retry_ms = replica_now_ms(r); /* the Secret may have been replaced */
    r->connect_ms =
        replica_now_ms(r) + backoff_next(&r->connect_backoff, RETRY_FIRST_MS, CONNECT_MAX_MS);
    return true;
}

static bool prepare_mount(const struct replica *r, struct arena *a, const struct json *object,
                          struct replica_call *call)
{
    uint8_t *key = arena_zalloc(a, REPLICA_KEY_BYTES);
    call->format = json_path_bool(object, "spec.new", false);
    if (!json_path_bool(object, "spec.encrypted", false))
        return true;
    call->key = str_make(key, REPLICA_KEY_BYTES);
    return key && derive(r, "encryption 1", key) && derive(r, "encryption 2", key + SHA256_BYTES);
}

/* DRBD bounds the rate of each device, and this the number of those that are sent whole. */
static bool may_rebuild(struct replica *r)
{
    struct replica *other;
    LIST_EACH (other, &r->all->all, link)
        if (other != r && replica_now_ms(r) < other->rebuilding_ms)
            return false;
    r->rebuilding_ms = replica_now_ms(r) + REBUILD_BEGINS_MS;
    return true;
}

static bool prepare_join(struct replica *r, struct arena *a, const struct json *object,
                         const struct replica_decision *d, struct replica_call *call)
{
    const struct json *status = json_get(object, "status");
    const struct str peer = replicated_peer(object, str_of(r->all->node->o.node_name));
    struct replica_state_file state = {.epoch = (uint64_t)json_path_i64(status, "epoch", 0),
                                       .id = strtoull(json_path_cstr(status, "epochID"), NULL, 16),
                                       .sole = d->step == REPLICA_STEP_PROMOTE,
                                       .device_bytes = json_path_i64(status, "deviceBytes", 0)};
    if (state.device_bytes < r->stored.device_bytes)
        state.device_bytes = r->stored.device_bytes;
    const bool starts_empty = d->create == REPLICA_REBUILD ||
                              (d->create == REPLICA_EMPTY && r->presence == REPLICA_ABSENT);
    /* The spec may have another peer already. */
    struct str epochs_peer = peer;
    for (const struct json *node = json_first(json_get(status, "nodes")); node; node = node->next)
        if (!str_is(json_str(node), r->all->node->o.node_name))
            epochs_peer = json_str(node);
    if (!str_copy(state.peer, sizeof state.peer, epochs_peer) || (starts_empty && !may_rebuild(r)))
        return false;
    call->state = state_text(a, &state);
    call->device_bytes = state.device_bytes;
    call->create = d->create;
    call->verify = d->verify;
    call->force = d->force;
    log_info("replicated volume %s: joining epoch %llu as the %s", r->name,
             (unsigned long long)state.epoch, state.sole ? "primary" : "secondary");
    return true;
}

/* ---- steps ---- */

/* A copy that is not the primary's has no PersistentVolume here. */
static void keep(struct replica *r, struct arena *a, const struct json *object)
{
    const struct node *n = r->all->node;
    struct json *volume = object_json(cache_get(disks_volumes(n->disks), "", r->name), a);
    if (!volume) {
        volume = json_new(a, JSON_OBJECT);
        json_set_path(a, volume, "spec.claimRef", json_clone(a, json_path(object, "spec.claim")));
    }
    deleted_volumes_keep(n->deleted_volumes, volume, replica_path(r, a), device_changed, r);
}

static bool needs_idle_files(enum replica_step step)
{
    return step != REPLICA_STEP_PROMOTE && step != REPLICA_STEP_CONNECT &&
           step != REPLICA_STEP_ABANDON;
}

static bool prepare(struct replica *r, struct arena *a, const struct json *object,
                    const struct replica_decision *d, struct replica_call *call)
{
    switch (call->action) {
    case REPLICA_PROMOTE:
    case REPLICA_JOIN:
        return prepare_join(r, a, object, d, call);
    case REPLICA_CONNECT:
        return prepare_connect(r, a, object, call);
    case REPLICA_MOUNT:
        return prepare_mount(r, a, object, call);
    default:
        return true;
    }
}

void replica_perform(struct replica *r, struct arena *a, const struct json *object,
                     const struct replica_decision *d)
{
    const struct runtime *rt = r->all->node->runtime;
    /* A mount that has failed may have left something behind. */
    const enum replica_step step =
        d->step == REPLICA_STEP_DEMOTE && !r->unmounted ? REPLICA_STEP_UNMOUNT : d->step;
    const bool of_files = step == REPLICA_STEP_MOUNT || step == REPLICA_STEP_UNMOUNT;
    struct replica_lane *lane = of_files ? &r->files : &r->devices;
    if (step == REPLICA_STEP_STOP_PODS)
        replica_stop_pods(r, object,
                          r->device.suspended
                              ? "its writes are suspended, and the other node may take it over"
                              : "this node has to give it up");
    if (step == REPLICA_STEP_NONE || step == REPLICA_STEP_STOP_PODS ||
        (r->files.busy && needs_idle_files(step)) ||
        (step == lane->step && replica_now_ms(r) < lane->retry_ms))
        return;
    struct replica_call call = call_of(r, steps[step].action);
    if (!object)
        call.name = call.directory = "";
    if (!prepare(r, a, object, d, &call) || a->failed)
        return;
    lane->busy = true;
    lane->step = step;
    lane->device_bytes = call.device_bytes;
    r->unmounted &= step != REPLICA_STEP_MOUNT;
    if (step == REPLICA_STEP_KEEP)
        keep(r, a, object);
    else if (step == REPLICA_STEP_ERASE)
        rt->ops->volume_remove(rt->self, replica_path(r, a), device_changed, r);
    else
        rt->ops->replica(rt->self, &call, of_files ? files_called : device_called, r);
}
