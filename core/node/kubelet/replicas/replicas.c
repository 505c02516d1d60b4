/* The set of copies: the watch of their records, and the polling of their devices. */
#include "kube/volume/replica_record.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/volumes/volume_space.h"

enum { POLL_MS = 1000, FAST_POLL_MS = 250, FAST_FOR_MS = 5 * 1000 };

/* ---- copies ---- */

struct replica *replica_find(const struct replicas *m, const char *volume)
{
    struct replica *r;
    if (m && volume && volume[0])
        LIST_EACH (r, &m->all, link)
            if (cstr_eq(r->name, volume))
                return r;
    return NULL;
}

static struct replica *find_port(const struct replicas *m, int64_t port)
{
    struct replica *r;
    LIST_EACH (r, &m->all, link)
        if (r->port == port)
            return r;
    return NULL;
}

void replica_wake(struct replica *r)
{
    loop_defer(r->all->node->loop, &r->task);
}

struct json *replica_object(const struct replica *r, struct arena *a)
{
    struct json *object;
    return r && r->text && json_parse(a, str_of(r->text), NULL, &object, NULL) == 0 ? object : NULL;
}

static struct replica *replica_new(struct replicas *m, uint16_t port)
{
    struct replica *r = mem_zalloc(sizeof *r);
    if (!r)
        return NULL;
    r->all = m;
    r->port = port;
    r->orphaned_ms = loop_now_ms(m->node->loop);
    loop_task_init(&r->task, replica_sync, r);
    list_push_back(&m->all, &r->link);
    loop_defer(m->node->loop, &m->watch_task);
    replicas_hurry(m);
    return r;
}

void replica_free(struct replica *r)
{
    struct client *client = r->all->node->client;
    if (r->call)
        client_cancel(client, r->call);
    if (r->key_call)
        client_cancel(client, r->key_call);
    loop_task_cancel(&r->task);
    list_remove(&r->link);
    loop_defer(r->all->node->loop, &r->all->watch_task);
    mem_free(r->text);
    mem_free(r->directory);
    mem_wipe(r->key, sizeof r->key);
    mem_free(r);
}

/* ---- records ---- */

/* A port's former device goes first. One without a name is the record's, unless
 * REPLICA_INSPECT says otherwise. */
static bool take_record(void *ctx, struct object *o)
{
    struct replicas *m = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *object = object_read(o, &a);
    const int64_t port = json_path_i64(object, "spec.port", 0);
    struct replica *r = replica_find(m, o->name);
    if (port < REPLICA_FIRST_PORT || port >= REPLICA_FIRST_PORT + REPLICA_PORTS)
        return true;
    if (r && r->port != port) {
        replica_lose_record(r);
        return true;
    }
    if (!r && !(r = find_port(m, port)))
        r = replica_new(m, (uint16_t)port);
    if (r && (r->name[0] ? cstr_eq(r->name, o->name)
                         : str_copy(r->name, sizeof r->name, str_of(o->name))))
        replica_take_record(r, &a, object);
    return true;
}

static void record_changed(void *ctx, struct object *old, struct object *new)
{
    struct replica *gone = new ? NULL : replica_find(ctx, old->name);
    if (gone)
        replica_lose_record(gone);
    if (new)
        take_record(ctx, new);
}

/* The store may have been replaced by one with lower revisions. */
static void records_listed(void *ctx)
{
    struct replicas *m = ctx;
    struct replica *r;
    LIST_EACH (r, &m->all, link) {
        const struct object *o = cache_get(m->records, "", r->name);
        r->must_read |= o && o->resource_version < r->revision;
        replica_wake(r);
    }
    volume_space_invalidate(m->node->volume_space);
}

static bool is_named_by_records(const struct node *n)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_read(cache_get(n->self, "", n->o.node_name), &a);
    return storage_annotation(node, REPLICATED_NODE_HAS_COPIES).n;
}

static void stop_watching(struct replicas *m)
{
    cache_unlisten(m->records_listener);
    cache_free(m->records);
    m->records_listener = NULL;
    m->records = NULL;
}

static void update_watch(void *ctx)
{
    static const struct cache_handlers handlers = {record_changed, records_listed};
    struct replicas *m = ctx;
    const struct node *n = m->node;
    char selector[sizeof REPLICATED_NODE_LABEL_PREFIX + REPLICA_NAME_BYTES];
    if (m->records)
        cache_each(m->records, take_record, m);
    if (list_empty(&m->all) && !is_named_by_records(n)) {
        stop_watching(m);
        return;
    }
    STR_MUST_FORMAT(selector, sizeof selector, REPLICATED_NODE_LABEL_PREFIX "%s", n->o.node_name);
    if (!m->records &&
        (cache_new(n->client, REPLICATED_VOLUMES_PATH, NULL, selector, &m->records) < 0 ||
         cache_listen(m->records, &handlers, m, &m->records_listener) < 0)) {
        log_warn("cannot watch the replicated volumes: out of memory");
        stop_watching(m);
    }
}

/* A data disk may have come or gone. */
static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct replicas *m = ctx;
    struct replica *r;
    (void)old, (void)new;
    if (!m->node->runtime->ops->replica)
        return;
    loop_defer(m->node->loop, &m->watch_task);
    LIST_EACH (r, &m->all, link)
        replica_wake(r);
}

/* ---- devices ---- */

static void note_device(void *ctx, uint32_t minor, const struct drbd_status *device)
{
    struct replicas *m = ctx;
    (void)device;
    if (minor >= REPLICA_FIRST_PORT && minor < REPLICA_FIRST_PORT + REPLICA_PORTS &&
        !find_port(m, minor))
        replica_new(m, (uint16_t)minor);
}

static void take_status(struct replicas *m, int fd)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct err err = {0};
    struct str text;
    struct replica *r;
    if (fd_read_all(fd, LIMIT_BODY_BYTES, &a, &text, &err) < 0 ||
        drbd_status_each(text, note_device, m, &err) < 0) {
        LIST_EACH (r, &m->all, link) {
            r->unreadable = err;
            r->presence = REPLICA_UNREADABLE;
            replica_wake(r);
        }
        return;
    }
    LIST_EACH (r, &m->all, link) {
        struct drbd_status device;
        if (!r->devices.busy && drbd_status_find(text, r->port, &device, &err) == 0)
            replica_observe(r, &device);
    }
}

static void polled(void *ctx, const struct runtime_result *result, const struct runtime_streams *s)
{
    struct replicas *m = ctx;
    struct loop *loop = m->node->loop;
    if (result->rc == 0) {
        take_status(m, s->out);
        fd_close(s->out);
    }
    m->polling = false;
    if (!list_empty(&m->all))
        loop_timer_set(loop, &m->poll,
                       loop_now_ms(loop) < m->active_ms + FAST_FOR_MS ? FAST_POLL_MS : POLL_MS);
}

static void poll_devices(void *ctx)
{
    static const struct replica_call call = {.name = "", .directory = "", .secret = ""};
    struct replicas *m = ctx;
    const struct runtime *rt = m->node->runtime;
    if (m->polling || !rt->ops->replica)
        return;
    m->polling = true;
    rt->ops->replica(rt->self, &call, polled, m);
}

void replicas_hurry(struct replicas *m)
{
    struct loop *loop = m->node->loop;
    if (!loop_timer_armed(&m->poll) || loop_now_ms(loop) >= m->active_ms + FAST_FOR_MS)
        loop_timer_set(loop, &m->poll, FAST_POLL_MS);
    m->active_ms = loop_now_ms(loop);
}

void replicas_connected(struct replicas *m)
{
    poll_devices(m);
}

/* ---- for the rest of the node ---- */

bool replicas_has(const struct node *n, const char *volume)
{
    return replica_find(n->replicas, volume);
}

const struct json *replicas_record(const struct node *n, struct arena *a, const char *volume)
{
    return replica_object(replica_find(n->replicas, volume), a);
}

bool replicas_disown(const struct node *n, const char *volume)
{
    const struct replicas *m = n->replicas;
    const struct replica *r;
    LIST_EACH (r, &m->all, link)
        if (!r->name[0] || cstr_eq(r->name, volume))
            return false;
    return !node_is_offline(n) && cache_synced(n->self) &&
           (m->records ? cache_synced(m->records) : !is_named_by_records(n));
}

int replicas_check_usable(const struct node *n, const char *volume, struct err *err)
{
    const struct replica *r = replica_find(n->replicas, volume);
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (r && r->usable)
        return 0;
    const struct json *object = replica_object(r, &a);
    const char *primary = json_path_cstr(object, "status.primary");
    const char *why = json_path_cstr(object, "status.message");
    if (!object)
        why = "this node has not received its ReplicatedVolume from the API";
    else if (r->files.failure.code)
        why = r->files.failure.text;
    else if (primary[0] && !cstr_eq(primary, n->o.node_name))
        why = arena_printf(&a, "node %s still has it%s%s", primary, why[0] ? "; " : "", why);
    return err_set(err, E_UNAVAILABLE, "the replicated volume %s is not ready on node %s%s%s",
                   volume, n->o.node_name, why && why[0] ? ": " : "", why ? why : "");
}

bool replicas_are_lost(const struct node *n, const char *volume)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *object = replicas_record(n, &a, volume);
    const struct replica_record record = replica_record_read(object, str_of(n->o.node_name));
    return !record.is_new && record.self.state == REPLICA_MISSING &&
           record.peer.state == REPLICA_MISSING;
}

bool replicas_any_idle(const struct node *n)
{
    struct replica *r;
    LIST_EACH (r, &n->replicas->all, link) {
        CLEANUP_ARENA struct arena a;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        if (!replica_awaits_pods(r, replica_object(r, &a)) &&
            (r->device.link != DRBD_UNCONFIGURED || r->devices.busy)) {
            replica_wake(r);
            return true;
        }
    }
    return false;
}

int replicas_new(struct node *n, struct replicas **ret_replicas)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    struct replicas *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->node = n;
    list_init(&m->all);
    loop_task_init(&m->watch_task, update_watch, m);
    loop_timer_init(&m->poll, poll_devices, m);
    const int rc = cache_listen(n->self, &handlers, m, &m->self_listener);
    if (rc < 0) {
        mem_free(m);
        return rc;
    }
    *ret_replicas = m;
    return 0;
}

void replicas_free(struct replicas *m)
{
    if (!m)
        return;
    for (struct replica *r; (r = LIST_FIRST(&m->all, struct replica, link));)
        replica_free(r);
    stop_watching(m);
    cache_unlisten(m->self_listener);
    loop_task_cancel(&m->watch_task);
    loop_timer_cancel(m->node->loop, &m->poll);
    mem_free(m);
}
