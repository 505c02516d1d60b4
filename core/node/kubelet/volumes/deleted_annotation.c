/* Lists the deleted volumes on the Node. See kube/volume/deleted_volumes.h. */
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/volumes/deleted_int.h"

enum { CALL_TIMEOUT_MS = 10 * 1000 };

static void put_disk(const struct deleted_disk *disk, struct arena *a, const struct json *published,
                     struct json *all)
{
    struct deleted_volume *v;
    const size_t n = strlen(disk->directory);
    for (const struct json *m = json_first(published); m && !disk->known; m = m->next)
        if (str_starts(m->key, str_of(disk->directory)) && m->key.p[n] == '/')
            json_set_key(a, all, m->key, json_clone(a, m));
    LIST_EACH (v, &disk->volumes, link) {
        struct json *record;
        if (!v->purge_reason && !deleted_volume_is_expired(disk->owner, v) &&
            json_parse(a, str_of(v->record), NULL, &record, NULL) == 0)
            json_set_key(a, all, str_of(v->path), record);
    }
}

static void end_requests(struct list *requests)
{
    for (struct deleted_request *r; (r = LIST_FIRST(requests, struct deleted_request, link));)
        deleted_request_end(r, 0, "");
}

/* A Node that cannot be written holds up no deletion. The next tick tries again. */
static void patched(void *ctx, const struct client_reply *r)
{
    struct deleted_volumes *d = ctx;
    d->call = NULL;
    if (r->rc < 0 && r->status && r->rc != -E_NOT_FOUND)
        log_warn("cannot list the deleted volumes on the Node: %s", r->message);
    end_requests(&d->publishing);
    if (!list_empty(&d->unpublished))
        deleted_volumes_publish(d);
}

static void send_patch(struct deleted_volumes *d, struct arena *a, const struct json *all)
{
    const struct node *n = d->node;
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
             STORAGE_DELETED_VOLUMES,
             json_count(all) ? json_new_cstr(a, node_json_text(a, all)) : json_new(a, JSON_NULL));
    const struct client_request request = {
        .method = "PATCH",
        .path = client_path(a, NULL, "v1", NULL, "nodes", n->o.node_name, NULL),
        .content_type = "application/merge-patch+json",
        .body = str_of(node_json_text(a, patch)),
        .timeout_ms = CALL_TIMEOUT_MS};
    if (a->failed || client_do(n->client, &request, patched, d, &d->call) < 0)
        log_warn("cannot list the deleted volumes on the Node: the request could not be sent");
}

void deleted_volumes_publish(struct deleted_volumes *d)
{
    const struct node *n = d->node;
    struct deleted_disk *disk;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (d->call)
        return;
    for (struct deleted_request *r;
         (r = LIST_FIRST(&d->unpublished, struct deleted_request, link));) {
        list_remove(&r->link);
        list_push_back(&d->publishing, &r->link);
    }
    const struct json *node = object_json(cache_get(n->self, "", n->o.node_name), &a);
    const struct json *published = storage_deleted_volumes(&a, node);
    struct json *all = json_new(&a, JSON_OBJECT);
    LIST_EACH (disk, &d->disks, link)
        put_disk(disk, &a, published, all);
    /* The cached Node may predate the last patch, which is no basis for ending a request. */
    const bool differs =
        !list_empty(&d->publishing) || (published ? !json_equal(published, all) : json_count(all));
    if (node && !node_is_offline(n) && differs)
        send_patch(d, &a, all);
    if (!d->call)
        end_requests(&d->publishing);
}
