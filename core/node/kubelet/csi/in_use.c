/*
 * The kubelet's side of the attach protocol (kube/volume/attachment.h). Invariants:
 *
 *  1. An attachable volume is in volumesInUse from before it is staged until after it is unstaged.
 *  2. It counts as attached only by a version of the Node that is as new as our last write, and
 *     that lists it in both volumesInUse and volumesAttached. An offline copy never counts.
 *  3. Nothing is written before the records on disk have been read.
 *
 * One write is pending at a time, and carries all changes since the last.
 */
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/csi/csi_int.h"

enum { BACKOFF_MAX_MS = 8 * 1000 };

struct csi_in_use {
    struct csi *csi;
    struct list volumes; /* the attachable ones */
    struct loop_timer timer;
    struct client_call *call;
    struct csi_backoff backoff;
    int64_t written_version;
    bool uncertain; /* a write has failed, and may have been applied */
};

static void write_failed(struct csi_in_use *u, const char *why)
{
    u->uncertain = true;
    csi_backoff_fail(&u->backoff, csi_now_ms(u->csi), BACKOFF_MAX_MS);
    if (u->backoff.delay_ms == BACKOFF_MAX_MS)
        log_warn("reporting the node's volumesInUse: %s", why);
    loop_timer_set(u->csi->node->loop, &u->timer, u->backoff.delay_ms);
}

static void on_written(void *ctx, const struct client_reply *r)
{
    struct csi_in_use *u = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    u->call = NULL;
    const struct json *node = r->rc == 0 ? csi_parse(&a, r->body) : NULL;
    if (str_to_i64(json_path_str(node, "metadata.resourceVersion"), &u->written_version) < 0) {
        write_failed(u, r->rc < 0 ? r->message : "the response cannot be read");
        return;
    }
    u->uncertain = false;
    u->backoff = (struct csi_backoff){0};
    csi_in_use_update(u->csi);
}

static void write_status(struct csi_in_use *u, struct arena *a)
{
    struct json *patch = json_new(a, JSON_OBJECT), *names = json_new(a, JSON_ARRAY);
    struct csi_volume *v;
    LIST_EACH (v, &u->volumes, in_use_link) {
        json_append(a, names, json_new_cstr(a, v->key));
    }
    json_set_path(a, patch, "status.volumesInUse",
                  json_count(names) ? names : json_new(a, JSON_NULL));
    const struct csi_api_request r = {
        "PATCH", client_path(a, NULL, "v1", NULL, "nodes", u->csi->node->o.node_name, "status"),
        patch, on_written, u};
    int rc = a->failed ? -E_NOMEM : csi_api_send(u->csi->node, &r, &u->call);
    if (rc < 0)
        write_failed(u, err_text(rc));
}

/* member: of each element, or NULL for the elements themselves. */
static int collect(const struct json *list, const char *member, struct map *set)
{
    int rc = 0;
    for (const struct json *j = json_first(list); j && rc == 0; j = j->next)
        rc = map_set(set, json_str(member ? json_get(j, member) : j), NULL, NULL);
    return rc;
}

/* Returns whether volumesInUse is correct. */
static bool compare(struct csi_in_use *u, const struct map *in_use, const struct map *attached)
{
    size_t count = 0, listed = 0;
    struct csi_volume *v;
    LIST_EACH (v, &u->volumes, in_use_link) {
        bool is_listed = map_has(in_use, str_of(v->key));
        bool is_attached = is_listed && map_has(attached, str_of(v->key));
        count++;
        listed += is_listed;
        if (is_attached == v->attached)
            continue;
        v->attached = is_attached;
        v->attach_wait_ms = 0;
        csi_volume_retry_now(v);
    }
    return listed == count && listed == in_use->count;
}

static void sync_status(void *ctx)
{
    struct csi_in_use *u = ctx;
    const struct csi *c = u->csi;
    const struct object *self = cache_get(c->node->self, "", c->node->o.node_name);
    struct arena a CLEANUP_ARENA;
    struct map in_use = {0}, attached = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (u->call || !c->recovered || (c->volumes.count && !c->driver_objects_synced) || !self ||
        cache_is_restored(c->node->self))
        return;
    if (u->uncertain) {
        write_status(u, &a);
        return;
    }
    if (self->resource_version < u->written_version)
        return;
    const struct json *status = json_get(object_json(self, &a), "status");
    if (a.failed || collect(json_get(status, "volumesInUse"), NULL, &in_use) < 0 ||
        collect(json_get(status, "volumesAttached"), "name", &attached) < 0)
        write_failed(u, "out of memory");
    else if (!compare(u, &in_use, &attached))
        write_status(u, &a);
    map_done(&in_use, NULL);
    map_done(&attached, NULL);
}

void csi_in_use_update(struct csi *c)
{
    if (!loop_timer_armed(&c->in_use->timer))
        loop_timer_set(c->node->loop, &c->in_use->timer,
                       attachment_list_delay_ms(c->volumes.count));
}

/* A restored datastore may have lower versions. A write shows which ones are current. */
void csi_in_use_relisted(struct csi *c)
{
    const struct object *self = cache_get(c->node->self, "", c->node->o.node_name);
    c->in_use->uncertain |= self && self->resource_version < c->in_use->written_version;
    csi_in_use_update(c);
}

static void set_attachable(struct csi_volume *v, bool attachable)
{
    if (attachable == v->attachable)
        return;
    v->attachable = attachable;
    v->attached = false;
    list_remove(&v->in_use_link);
    if (attachable)
        list_push_back(&v->csi->in_use->volumes, &v->in_use_link);
    csi_in_use_update(v->csi);
}

void csi_in_use_classify(struct csi_volume *v)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!v->ephemeral && v->csi->driver_objects_synced)
        set_attachable(v, attachment_required(csi_driver_object(v->csi, &a, v->driver)));
}

void csi_in_use_remove(struct csi_volume *v)
{
    set_attachable(v, false);
}

bool csi_in_use_pending(const struct csi *c)
{
    return !c->in_use->uncertain && (c->in_use->call || loop_timer_armed(&c->in_use->timer));
}

int csi_in_use_new(struct csi *c)
{
    struct csi_in_use *u = c->in_use = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    u->csi = c;
    list_init(&u->volumes);
    loop_timer_init(&u->timer, sync_status, u);
    return 0;
}

void csi_in_use_free(struct csi *c)
{
    if (!c->in_use)
        return;
    if (c->in_use->call)
        client_cancel(c->node->client, c->in_use->call);
    loop_timer_cancel(c->node->loop, &c->in_use->timer);
    mem_free(c->in_use);
}
