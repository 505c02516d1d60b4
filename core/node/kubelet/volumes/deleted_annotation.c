/* Lists the deleted volumes on the Node. See kube/volume/deleted_volumes.h. */
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/volumes/deleted_int.h"

/* A secondary has no PersistentVolume to describe its copy, and a record can be lost. Without
 * `replicated`, an undelete would give pods the copy's own files. */
static void complete_replica(const struct node *n, struct arena *a, const char *path,
                             struct json *record)
{
    if (json_get(record, "capacity"))
        return;
    const struct json *spec = json_get(replicas_record(n, a, strrchr(path, '/') + 1), "spec");
    if (!spec)
        return;
    const struct quantity size =
        quantity_from_i64(json_path_i64(spec, "sizeBytes", 0), QUANTITY_BINARY_SI);
    char text[QUANTITY_TEXT];
    quantity_format(&size, text);
    json_set_cstr(a, record, "capacity", text);
    json_set_str(a, record, "namespace", json_path_str(spec, "claim.namespace"));
    json_set_str(a, record, "claim", json_path_str(spec, "claim.name"));
    json_set_bool(a, record, "replicated", true);
    if (json_path_bool(spec, "encrypted", false))
        json_set_bool(a, record, "encrypted", true);
}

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
        if (v->replaced || v->purge_reason || deleted_volume_is_expired(disk->owner, v) ||
            json_parse(a, str_of(v->summary), NULL, &record, NULL) < 0)
            continue;
        complete_replica(disk->owner->node, a, v->path, record);
        json_set_key(a, all, str_of(v->path), record);
    }
}

static void end_requests(struct list *requests)
{
    for (struct deleted_request *r; (r = LIST_FIRST(requests, struct deleted_request, link));)
        deleted_request_end(r, 0, "");
}

/* A Node that cannot be written holds up no deletion. */
static void patched(void *ctx, const struct client_reply *r)
{
    struct deleted_volumes *d = ctx;
    (void)r;
    end_requests(&d->publishing);
    if (!list_empty(&d->unpublished))
        deleted_volumes_publish(d);
}

static void write_list(struct deleted_volumes *d, struct arena *a, const struct json *node,
                       const struct json *all)
{
    const struct json *patch = node_annotation_patch(
        a, STORAGE_DELETED_VOLUMES, str_of(json_count(all) ? node_json_text(a, all) : NULL));
    if (list_empty(&d->publishing))
        node_writer_sync(&d->writer, a, node, patch, patched);
    else
        node_writer_send(&d->writer, a, NODE_PATCH, patch, patched);
}

void deleted_volumes_publish(struct deleted_volumes *d)
{
    const struct node *n = d->node;
    struct deleted_disk *disk;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (node_writer_is_pending(&d->writer))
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
        write_list(d, &a, node, all);
    if (!node_writer_is_pending(&d->writer))
        end_requests(&d->publishing);
}
