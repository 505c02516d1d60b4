/* Volumes and their mounts: creating, finding and freeing them. See csi_int.h. */
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"
#include "node/kubelet/csi/operation.h"

void csi_volume_wake(struct csi_volume *v)
{
    loop_timer_set(v->csi->node->loop, &v->timer, 0);
}

void csi_volume_retry_now(struct csi_volume *v)
{
    struct csi_mount *m;
    v->stage_backoff = v->unstage_backoff = (struct csi_backoff){0};
    if (v->expand_backoff.delay_ms)
        v->expand_backoff = (struct csi_backoff){0};
    LIST_EACH (m, &v->mounts, volume_link) {
        if (m->backoff.delay_ms)
            m->backoff = (struct csi_backoff){0};
    }
    csi_volume_wake(v);
}

bool csi_volume_is_wanted(const struct csi_volume *v)
{
    struct csi_mount *m;
    LIST_EACH (m, &v->mounts, volume_link) {
        if (!m->released)
            return true;
    }
    return false;
}

static struct csi_volume *volume_new(struct csi *c, const char *key, const struct csi_volume_id *id)
{
    struct csi_volume *v = mem_alloc(sizeof *v);
    if (!v)
        return NULL;
    *v = (struct csi_volume){.csi = c,
                             .key = mem_strdup(key),
                             .driver = mem_strndup(id->driver.p, id->driver.n),
                             .handle = mem_strndup(id->handle.p, id->handle.n),
                             .block_name = id->block_name ? mem_strdup(id->block_name) : NULL,
                             .ephemeral = id->ephemeral};
    list_init(&v->mounts);
    list_init(&v->in_use_link);
    loop_timer_init(&v->timer, csi_volume_sync, v);
    if (!v->key || !v->driver || !v->handle || !v->block_name != !id->block_name ||
        map_set(&c->volumes, str_of(key), v, NULL) < 0) {
        csi_volume_free(v);
        return NULL;
    }
    csi_in_use_classify(v);
    csi_volume_wake(v);
    return v;
}

int csi_volume_get(struct csi *c, const struct csi_volume_id *id, struct csi_volume **ret_volume,
                   struct err *err)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!csi_driver_name_valid(id->driver) || !id->handle.n || str_find_byte(id->handle, 0) >= 0)
        return err_set(err, E_INVALID, "its CSI driver name or volume handle is invalid");
    if (cstr_eq(id->block_name, "staging") || cstr_eq(id->block_name, "publish"))
        return err_set(err, E_INVALID,
                       "a block PersistentVolume cannot be named \"staging\" or \"publish\"");
    const char *key = attachment_volume_name(&a, id->driver, id->handle);
    struct csi_volume *v = key ? map_get(&c->volumes, str_of(key)) : NULL;
    if (!key || (!v && !(v = volume_new(c, key, id))))
        return err_set(err, E_NOMEM, "out of memory");
    if (!cstr_eq(v->block_name, id->block_name) || v->ephemeral != id->ephemeral)
        return err_set(err, E_CONFLICT, "its volume handle is in use on this node by %s%s",
                       v->block_name ? "the block PersistentVolume " : "a file system volume",
                       v->block_name ? v->block_name : "");
    *ret_volume = v;
    return 0;
}

void csi_volume_free(struct csi_volume *v)
{
    if (v->operation)
        csi_operation_free(v->operation);
    while (!list_empty(&v->mounts))
        csi_mount_free(LIST_FIRST(&v->mounts, struct csi_mount, volume_link));
    csi_in_use_remove(v);
    loop_timer_cancel(v->csi->node->loop, &v->timer);
    map_remove(&v->csi->volumes, str_of(v->key ? v->key : ""));
    mem_free(v->key);
    mem_free(v->driver);
    mem_free(v->handle);
    mem_free(v->block_name);
    mem_free(v->attachment_uid);
    mem_free(v);
}

/* ---- mounts ---- */

static struct list *mounts_of_pod(struct csi *c, const char *pod_uid)
{
    struct list *mounts = map_get(&c->pods, str_of(pod_uid));
    if (mounts || !(mounts = mem_alloc(sizeof *mounts)))
        return mounts;
    list_init(mounts);
    if (map_set(&c->pods, str_of(pod_uid), mounts, NULL) == 0)
        return mounts;
    mem_free(mounts);
    return NULL;
}

struct csi_mount *csi_mount_new(struct csi_volume *v, const char *pod_uid, const char *name)
{
    struct csi_mount *m = mem_alloc(sizeof *m);
    if (!m)
        return NULL;
    *m = (struct csi_mount){.volume = v, .pod_uid = mem_strdup(pod_uid), .name = mem_strdup(name)};
    list_init(&m->pod_link);
    list_push_back(&v->mounts, &m->volume_link);
    struct list *mounts = m->pod_uid && m->name ? mounts_of_pod(v->csi, pod_uid) : NULL;
    if (!mounts) {
        csi_mount_free(m);
        return NULL;
    }
    list_push_back(mounts, &m->pod_link);
    return m;
}

struct csi_mount *csi_mount_find(const struct csi *c, const char *pod_uid, const char *name)
{
    struct list *mounts = map_get(&c->pods, str_of(pod_uid));
    struct csi_mount *m;
    if (mounts)
        LIST_EACH (m, mounts, pod_link) {
            if (cstr_eq(m->name, name))
                return m;
        }
    return NULL;
}

void csi_mount_set_tokens(struct csi_mount *m, const char *tokens)
{
    if (m->tokens)
        mem_free_secret(m->tokens, strlen(m->tokens));
    m->tokens = tokens ? mem_strdup(tokens) : NULL;
}

void csi_mount_free(struct csi_mount *m)
{
    struct map *pods = &m->volume->csi->pods;
    struct str uid = str_of(m->pod_uid ? m->pod_uid : "");
    list_remove(&m->volume_link);
    list_remove(&m->pod_link);
    struct list *mounts = map_get(pods, uid);
    if (mounts && list_empty(mounts))
        mem_free(map_remove(pods, uid));
    csi_mount_set_tokens(m, NULL);
    mem_free(m->pod_uid);
    mem_free(m->name);
    mem_free(m->spec);
    mem_free(m->pod_volume);
    mem_free(m->claim);
    mem_free(m->service_account);
    mem_free(m);
}

bool csi_mounts_release(struct csi *c, const char *pod_uid)
{
    struct list *mounts = map_get(&c->pods, str_of(pod_uid));
    struct csi_mount *m;
    if (!mounts)
        return true;
    LIST_EACH (m, mounts, pod_link) {
        if (m->released)
            continue;
        m->released = true;
        m->usable = false;
        m->backoff = (struct csi_backoff){0};
        csi_volume_wake(m->volume);
    }
    return false;
}
