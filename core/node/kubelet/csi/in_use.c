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
#include "kube/client/node_writer.h"
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"
#include "node/kubelet/csi/csi_int.h"

struct csi_in_use {
    struct csi *csi;
    struct list volumes; /* the attachable ones */
    struct loop_timer timer;
    struct node_writer writer;
};

static struct json *status_patch(struct csi_in_use *u, struct arena *a)
{
    struct json *patch = json_new(a, JSON_OBJECT), *names = json_new(a, JSON_ARRAY);
    struct csi_volume *v;
    LIST_EACH (v, &u->volumes, in_use_link) {
        json_append(a, names, json_new_cstr(a, v->key));
    }
    json_set_path(a, patch, "status.volumesInUse",
                  json_count(names) ? names : json_new(a, JSON_NULL));
    return patch;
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

/* A repeated write may change nothing, and then no event of the Node follows. */
static void on_written(void *csi, const struct client_reply *r)
{
    if (r->rc == 0)
        csi_in_use_update(csi);
}

static void sync_status(void *ctx)
{
    struct csi_in_use *u = ctx;
    const struct csi *c = u->csi;
    const struct object *self = cache_get(c->node->self, "", c->node->o.node_name);
    struct arena a CLEANUP_ARENA;
    struct map in_use = {0}, attached = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!c->recovered || (c->volumes.count && !c->driver_objects_synced) || !self ||
        cache_is_restored(c->node->self))
        return;
    const struct json *node = object_json(self, &a), *status = json_get(node, "status");
    if (collect(json_get(status, "volumesInUse"), NULL, &in_use) < 0 ||
        collect(json_get(status, "volumesAttached"), "name", &attached) < 0)
        a.failed = true;
    const bool correct = !a.failed && node_writer_is_current(&u->writer, self->resource_version) &&
                         compare(u, &in_use, &attached);
    /* A list in another order is correct, too. */
    node_writer_sync(&u->writer, &a, node,
                     correct ? json_new(&a, JSON_OBJECT) : status_patch(u, &a), on_written);
    map_done(&in_use, NULL);
    map_done(&attached, NULL);
}

void csi_in_use_update(struct csi *c)
{
    if (!loop_timer_armed(&c->in_use->timer))
        loop_timer_set(c->node->loop, &c->in_use->timer,
                       attachment_list_delay_ms(c->volumes.count));
}

static void writer_ready(void *csi)
{
    csi_in_use_update(csi);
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
    return !node_writer_is_failing(&c->in_use->writer) &&
           (node_writer_is_pending(&c->in_use->writer) || loop_timer_armed(&c->in_use->timer));
}

int csi_in_use_new(struct csi *c)
{
    struct csi_in_use *u = c->in_use = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    u->csi = c;
    list_init(&u->volumes);
    loop_timer_init(&u->timer, sync_status, u);
    node_writer_init(&u->writer, &(struct node_writer_options){.client = c->node->client,
                                                               .node_name = c->node->o.node_name,
                                                               .subject = "volumesInUse",
                                                               .ready = writer_ready,
                                                               .ctx = c});
    return 0;
}

void csi_in_use_free(struct csi *c)
{
    if (!c->in_use)
        return;
    node_writer_done(&c->in_use->writer);
    loop_timer_cancel(c->node->loop, &c->in_use->timer);
    mem_free(c->in_use);
}
