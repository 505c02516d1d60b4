/*
 * Fills the volumes of this node that have the annotation STORAGE_CLONE_OF, and then removes it.
 * Until that is seen, the work is repeated with a back-off: a clone that exists is left as it is.
 */
#include "kube/client/failing_keys.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_copy.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_copy_int.h"
#include "node/kubelet/volumes/volume_keys.h"

#define BY_SOURCE "clone-of"

enum { RETRY_FIRST_MS = 5 * 1000, RETRY_MAX_MS = 30 * 60 * 1000 }; /* each try may pause pods */
enum { RETRY_AFTER_PURGE_MS = 1000, REPLICA_POLL_MS = 1000 };

struct volume_clones {
    struct node *node;
    struct cache_listener *listener;
    struct map jobs;             /* the volume's name -> struct job */
    struct failing_keys failing; /* by the volume's name */
};

struct job {
    struct node *node;
    struct failing_keys *failing;
    struct object *volume;
    struct volume_copy *copy;
    struct loop_timer timer;
    struct backoff backoff;
};

static const char *source_of(const struct json *volume)
{
    return json_cstr(json_get(json_path(volume, "metadata.annotations"), STORAGE_CLONE_OF));
}

static void try_after(struct job *j, int64_t delay_ms)
{
    volume_copy_release(j->copy);
    j->copy = NULL;
    loop_timer_set(j->node->loop, &j->timer, delay_ms);
}

static void try_later(struct job *j)
{
    try_after(j, backoff_next(&j->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

/* Only the oldest deleted volume: the next try shows whether that was enough. */
static bool purge_for(struct job *j, struct arena *a)
{
    const struct str directory = j->copy ? j->copy->volumes[0].directory : STR("");
    const char *path = directory.n ? arena_strndup(a, directory.p, directory.n) : NULL;
    return path && deleted_volumes_reclaim(j->node->deleted_volumes, path, DISK_BYTES, 1);
}

static void ready(void *ctx)
{
    struct job *j = ctx;
    failing_keys_remove(j->failing, j->volume->name);
    disks_cloned(j->node->disks, j->volume->name);
    try_later(j);
}

static void failed(void *ctx, int rc, const char *message)
{
    struct job *j = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (rc == -E_NO_SPACE && purge_for(j, &a)) {
        try_after(j, RETRY_AFTER_PURGE_MS);
        return;
    }
    const struct json *ref = json_path(object_json(j->volume, &a), "spec.claimRef");
    const struct object claim = {.namespace = json_path_cstr(ref, "namespace"),
                                 .name = json_path_cstr(ref, "name"),
                                 .uid = json_path_cstr(ref, "uid")};
    log_warn("clone %s: %s", j->volume->name, message);
    if (claim.name[0])
        events_warn(j->node, "PersistentVolumeClaim", &claim, "ProvisioningFailed", message);
    const char *text =
        arena_printf(&a, "the clone for the claim %s/%s: %s", claim.namespace, claim.name, message);
    if (rc != -E_UNAVAILABLE) /* which only waits for other work */
        failing_keys_add(j->failing, j->volume->name, "persistentvolumes", text ? text : message);
    try_later(j);
}

static void start(void *ctx)
{
    struct job *j = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = object_json(j->volume, &a);
    const char *source = source_of(volume);
    if (volume_keys_encryption(j->node, volume) && volume_keys_are_awaited(j->node->volume_keys)) {
        try_after(j, VOLUME_KEYS_POLL_MS);
        return;
    }
    if (storage_is_replicated(volume) &&
        replicas_check_usable(j->node, j->volume->name, NULL) < 0) {
        try_after(j, REPLICA_POLL_MS); /* its record says why */
        return;
    }
    const struct volume_copy_request request = {.volumes = &source,
                                                .count = 1,
                                                .clone = j->volume->name,
                                                .handlers = {ready, failed},
                                                .ctx = j};
    if (a.failed || volume_copy_start(j->node, &request, &j->copy) < 0)
        failed(j, -E_NOMEM, "out of memory");
}

static void job_free(void *job)
{
    struct job *j = job;
    if (!j)
        return;
    failing_keys_remove(j->failing, j->volume->name);
    volume_copy_release(j->copy);
    loop_timer_cancel(j->node->loop, &j->timer);
    object_unref(j->volume);
    mem_free(j);
}

static void job_add(struct volume_clones *all, struct object *volume)
{
    struct job *j = mem_zalloc(sizeof *j);
    if (!j || map_set(&all->jobs, str_of(volume->name), j, NULL) < 0) {
        log_warn("clone %s: out of memory", volume->name);
        mem_free(j);
        return;
    }
    *j = (struct job){.node = all->node, .failing = &all->failing, .volume = object_ref(volume)};
    loop_timer_init(&j->timer, start, j);
    start(j);
}

/* The owner may have applied the remedy that an event named. */
static void retry_now(struct volume_clones *all, const char *source)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&all->jobs, &it); map_iter_next(&all->jobs, &it, NULL, &value);) {
        struct job *j = value;
        CLEANUP_ARENA struct arena a;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        if (!j->copy && cstr_eq(source_of(object_json(j->volume, &a)), source))
            loop_timer_set(j->node->loop, &j->timer, 0);
    }
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_clones *all = ctx;
    const char *name = (new ? new : old)->name;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!new || new->deleting || !source_of(object_read(new, &a))[0])
        job_free(map_remove(&all->jobs, str_of(name)));
    else if (!map_has(&all->jobs, str_of(name)))
        job_add(all, new);
    if (volume_clones_need(all->node, name))
        retry_now(all, name);
}

static void index_source(const struct json *volume, void (*emit)(void *, const char *), void *arg)
{
    if (source_of(volume)[0] && json_absent(json_path(volume, "metadata.deletionTimestamp")))
        emit(arg, source_of(volume));
}

bool volume_clones_need(const struct node *n, const char *source)
{
    return cache_index_count(disks_volumes(n->disks), BY_SOURCE, source) > 0;
}

int volume_clones_new(struct node *n, struct volume_clones **ret_clones)
{
    static const struct cache_handlers handlers = {.changed = changed};
    struct volume_clones *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->node = n;
    failing_keys_init(&all->failing, n->loop, NULL, "volume-clones");
    int rc = cache_index_add(disks_volumes(n->disks), BY_SOURCE, index_source);
    if (rc < 0 ||
        (rc = cache_listen(disks_volumes(n->disks), &handlers, all, &all->listener)) < 0) {
        mem_free(all);
        return rc;
    }
    *ret_clones = all;
    return 0;
}

void volume_clones_free(struct volume_clones *all)
{
    if (!all)
        return;
    cache_unlisten(all->listener);
    map_done(&all->jobs, job_free);
    failing_keys_done(&all->failing);
    mem_free(all);
}
