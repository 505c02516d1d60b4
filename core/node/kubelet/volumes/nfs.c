/*
 * See nfs.h. Each directory that may exist has a record:
 *
 *   IDLE <--> MOUNTING        IDLE --its pod has ended--> RELEASING --> forgotten
 *
 * RELEASING unmounts and removes the directory, and repeats both until the removal succeeds. That
 * never deletes through a mount. The directories of an earlier process or boot are listed once,
 * when a pod that may have one first starts or ends.
 */
#include "node/kubelet/volumes/nfs.h"

#include "lib/base/backoff.h"
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/volume_dir.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/nfs_mount.h"
#include "node/kubelet/volumes/volumes_int.h"

#define PLUGIN_DIR "/volumes/kubernetes.io~nfs/"

enum { RETRY_FIRST_MS = 1000, RETRY_MAX_MS = 30 * 1000, UNMOUNT_MS = 5 * 1000 };

struct nfs_dir {
    struct list link;
    struct node *node;
    enum { DIR_IDLE, DIR_MOUNTING, DIR_RELEASING } state;
    struct nfs_mount *mount; /* MOUNTING */
    struct volume *volume;   /* MOUNTING */
    struct loop_timer retry; /* armed during the back-off after a failure */
    struct backoff backoff;
    char *unmount_failure; /* RELEASING; or NULL */
    char uid[UID_TEXT];
    char path[];
};

struct nfs_dirs {
    struct list all;
    enum { LIST_NEEDED, LIST_PENDING, LIST_READ, LIST_SWEPT } list;
};

/* ---- records ---- */

static void free_dir(struct nfs_dir *d)
{
    list_remove(&d->link);
    loop_timer_cancel(d->node->loop, &d->retry);
    nfs_mount_free(d->mount);
    mem_free(d->unmount_failure);
    mem_free(d);
}

void nfs_dirs_free(struct nfs_dirs *dirs)
{
    struct nfs_dir *d, *next;
    if (!dirs)
        return;
    LIST_EACH_SAFE (d, next, &dirs->all, link)
        free_dir(d);
    mem_free(dirs);
}

static struct nfs_dirs *dirs_of(struct node *n)
{
    if (!n->volumes->nfs && (n->volumes->nfs = mem_zalloc(sizeof *n->volumes->nfs)))
        list_init(&n->volumes->nfs->all);
    return n->volumes->nfs;
}

static void retry(void *ctx);

/* path: "pods/UID/...". NULL when out of memory. */
static struct nfs_dir *find_or_add(struct node *n, struct str path)
{
    struct nfs_dir *d;
    struct str rest = path, top, uid;
    LIST_EACH (d, &n->volumes->nfs->all, link)
        if (str_is(path, d->path))
            return d;
    if (!(d = mem_zalloc(sizeof *d + path.n + 1)))
        return NULL;
    d->node = n;
    memcpy(d->path, path.p, path.n);
    if (str_split(&rest, '/', &top) && str_split(&rest, '/', &uid) &&
        !str_copy(d->uid, sizeof d->uid, uid))
        d->uid[0] = 0; /* the directory of no pod */
    loop_timer_init(&d->retry, retry, d);
    list_push_back(&n->volumes->nfs->all, &d->link);
    return d;
}

static void wake_pod(const struct nfs_dir *d)
{
    struct pod *p = pods_get(d->node, d->uid);
    if (p)
        volumes_changed(p);
}

static void back_off(struct nfs_dir *d)
{
    loop_timer_set(d->node->loop, &d->retry,
                   backoff_next(&d->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

/* ---- unmounting ---- */

static void call(struct node *n, struct volume_dir_call c, runtime_streams_fn *done, void *ctx)
{
    n->runtime->ops->volume_dir(n->runtime->self, &c, done, ctx);
}

static void removed(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct nfs_dir *d = ctx;
    struct pod *p = pods_get(d->node, d->uid);
    const char *why = d->unmount_failure ? d->unmount_failure : r->message;
    (void)s;
    if (r->rc == 0) {
        wake_pod(d);
        free_dir(d);
        return;
    }
    log_warn("cannot release the NFS volume %s: %s", d->path, why);
    if (p)
        events_pod(p, NULL, "Warning", "FailedUnmount",
                   "UnmountVolume.TearDown failed for volume \"%s\" : %s",
                   strrchr(d->path, '/') + 1, why);
    back_off(d);
}

static void unmounted(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct nfs_dir *d = ctx;
    (void)s;
    node_text_set(&d->unmount_failure, r->rc < 0 ? r->message : NULL);
    call(d->node, (struct volume_dir_call){.action = VOLUME_DIR_REMOVE, .path = d->path}, removed,
         d);
}

/* Lazily, since a process that waits for a dead server may keep the mount busy for ever. */
static void unmount(struct nfs_dir *d)
{
    call(
        d->node,
        (struct volume_dir_call){
            .action = VOLUME_DIR_UNMOUNT, .path = d->path, .timeout_ms = UNMOUNT_MS, .force = true},
        unmounted, d);
}

static void release(struct nfs_dir *d)
{
    if (d->state != DIR_IDLE)
        return;
    d->state = DIR_RELEASING;
    backoff_reset(&d->backoff);
    loop_timer_cancel(d->node->loop, &d->retry);
    unmount(d);
}

static void retry(void *ctx)
{
    struct nfs_dir *d = ctx;
    if (d->state == DIR_RELEASING)
        unmount(d);
    else
        wake_pod(d);
}

/* ---- directories from before this process ---- */

static void sweep_orphans(struct node *n)
{
    struct nfs_dirs *dirs = n->volumes->nfs;
    struct nfs_dir *d;
    if (dirs->list != LIST_READ || !node_recovered(n) || node_is_offline(n))
        return;
    dirs->list = LIST_SWEPT;
    LIST_EACH (d, &dirs->all, link)
        if (!pods_get(n, d->uid))
            release(d);
}

static int take_list(struct node *n, struct str fields, struct err *err)
{
    struct str value;
    uint8_t tag;
    for (size_t at = 0; field_next(fields, &at, &tag, &value) > 0;)
        if (tag == VOLUME_DIR_FIELD_PATH && !find_or_add(n, value))
            return err_set(err, E_NOMEM, "out of memory");
    return 0;
}

static void listed(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct node *n = ctx;
    CLEANUP_ARENA struct arena a;
    struct err err = {0};
    struct str fields;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (plugins_read_file(&a, r, s, &fields, &err) < 0 || take_list(n, fields, &err) < 0) {
        log_warn("cannot list the NFS volumes: %s", err.text);
        n->volumes->nfs->list = LIST_NEEDED;
        return;
    }
    n->volumes->nfs->list = LIST_READ;
    sweep_orphans(n);
    node_pods_wake(n);
}

static bool has_list(struct node *n)
{
    struct nfs_dirs *dirs = dirs_of(n);
    if (!dirs)
        return false;
    if (dirs->list == LIST_NEEDED) {
        dirs->list = LIST_PENDING;
        call(n,
             (struct volume_dir_call){.action = VOLUME_DIR_LIST, .path = "pods/*" PLUGIN_DIR "*"},
             listed, n);
    }
    sweep_orphans(n);
    return dirs->list >= LIST_READ;
}

/* ---- the plugin ---- */

static void mounted(void *ctx, const struct runtime_result *r, bool local_locks)
{
    static const struct runtime_result no_memory = {-E_NOMEM, "out of memory"};
    struct nfs_dir *d = ctx;
    struct volume *v = d->volume;
    struct nfs_mount *mount = d->mount;
    d->state = DIR_IDLE;
    d->mount = NULL;
    d->volume = NULL;
    if (local_locks)
        events_pod(v->pod, NULL, "Warning", "NFSLocalLocks",
                   "Volume \"%s\" is mounted with NFSv3 and nolock, because rpc.statd does not run "
                   "on this node: file locks do not exclude other nodes. Use NFSv4, or add the "
                   "mount option nolock to accept this",
                   v->name);
    if (r->rc < 0)
        back_off(d);
    else
        node_text_set(&v->path, r->message);
    pod_wake(v->pod); /* it may be waiting to tear down */
    volume_set_done(v, r->rc < 0 || v->path ? r : &no_memory);
    nfs_mount_free(mount);
}

/* A PersistentVolume's directory has its name, which one of the pod's inline volumes may have too.
 */
static const char *path_of(struct step *s, const struct volume *v, bool persistent)
{
    const char *name = persistent ? v->persistent : v->name, *suffix = "";
    for (const struct json *j = json_first(json_get(s->spec, "volumes")); j; j = j->next)
        if (persistent && json_get(j, "nfs") && cstr_eq(json_path_cstr(j, "name"), name))
            suffix = "~pv";
    return name ? arena_printf(s->a, "pods/%s" PLUGIN_DIR "%s%s", v->pod->uid, name, suffix) : NULL;
}

static void set_up(struct step *s, struct volume *v, const struct json *source,
                   const struct json *persistent, const struct json *claim)
{
    struct node *n = v->pod->node;
    struct err err = {0};
    const char *path = path_of(s, v, persistent);
    (void)claim;
    if (v->block || !n->runtime->ops->volume_dir) {
        volume_fail(v, v->block ? "an NFS volume cannot have volumeMode Block"
                                : "this node's runtime mounts no volumes");
        return;
    }
    has_list(n);
    struct nfs_dir *d = path && n->volumes->nfs ? find_or_add(n, str_of(path)) : NULL;
    if (!d) {
        volume_fail(v, "out of memory");
        return;
    }
    if (d->state != DIR_IDLE || loop_timer_armed(&d->retry))
        return;
    const struct nfs_mount_request request = {.path = d->path,
                                              .source = source,
                                              .mount_options =
                                                  json_path(persistent, "spec.mountOptions"),
                                              .done = mounted,
                                              .ctx = d};
    if (nfs_mount_start(n, &request, &d->mount, &err) < 0) {
        back_off(d);
        volume_fail(v, err.text);
        return;
    }
    d->state = DIR_MOUNTING;
    d->volume = v;
    volume_begin(v);
}

/* An orphan has no spec, and a claim may not have been looked up since this process started. */
static bool may_have_nfs(const struct step *s)
{
    const struct pod_volumes *all = s->pod->volumes;
    const struct json *j = json_first(json_get(s->spec, "volumes"));
    for (size_t i = 0; j && i < all->count; i++, j = j->next)
        if (json_get(j, "nfs") || all->at[i].plugin == &nfs_plugin ||
            (volumes_is_claim(j) && !all->at[i].persistent))
            return true;
    return !s->spec;
}

static bool tear_down(struct step *s)
{
    struct node *n = s->pod->node;
    struct nfs_dir *d;
    bool done = true;
    if (!n->runtime->ops->volume_dir || !may_have_nfs(s))
        return true;
    if (!has_list(n)) {
        pod_retry_later(s->pod); /* in case the list fails */
        return false;
    }
    LIST_EACH (d, &n->volumes->nfs->all, link) {
        if (!cstr_eq(d->uid, s->pod->uid))
            continue;
        release(d);
        done = false;
    }
    return done;
}

const struct volume_plugin nfs_plugin = {.kind = "nfs", .set_up = set_up, .tear_down = tear_down};
