/* The repair actions that need the runtime's list of images. See repair_int.h. */
#include "kube/volume/data_disks.h"
#include "lib/base/limits.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/repair_int.h"
#include "node/kubelet/status/register.h"

#define ID_PREFIX "sha256:"

enum { SHORT_ID_DIGITS = 12 };

static void put_image(void *ctx, const struct runtime_result *result,
                      const struct runtime_image *image)
{
    struct buf *out = &((struct repair *)ctx)->first;
    if (result->rc < 0 || !image)
        return;
    buf_puts(out, "{\"kind\":\"image\",\"id\":");
    json_write_string(out, str_of(image->id));
    buf_puts(out, ",\"names\":[");
    for (size_t i = 0; image->names && image->names[i]; i++) {
        buf_puts(out, i ? "," : "");
        json_write_string(out, str_of(image->names[i]));
    }
    buf_printf(out, "],\"usedBytes\":%lld,\"loaded\":%s}\n", (long long)image->size_bytes,
               image->pinned ? "true" : "false");
}

static void end_with_result(void *ctx, const struct runtime_result *result)
{
    repair_end(ctx, result->rc, result->message);
}

void repair_list_images(struct repair *r)
{
    struct runtime *rt = r->server->node->runtime;
    rt->ops->image_list(rt->self, put_image, end_with_result, r);
}

static void measure_files(void *ctx, const struct runtime_result *result)
{
    struct repair *r = ctx;
    const struct node *n = r->server->node;
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *disks = storage_disks_of_node(
        &scratch, object_json(cache_get(n->self, "", n->o.node_name), &scratch));
    if (disks)
        json_set(&r->arena, r->arguments, "dataDisks", json_clone(&r->arena, disks));
    if (result->rc < 0)
        r->warning = "299 - \"images are left out: the node's runtime does not respond\"";
    repair_stream(r);
}

void repair_disk_usage(struct repair *r)
{
    struct runtime *rt = r->server->node->runtime;
    rt->ops->image_list(rt->self, put_image, measure_files, r);
}

/* ---- removal ---- */

static void removed(void *ctx, const struct runtime_result *result)
{
    struct repair *r = ctx;
    node_images_refresh(r->server->node->images);
    end_with_result(r, result);
}

/* By its ID, which is what the runtime compares with those of its containers. */
static void remove_image(struct repair *r)
{
    struct runtime *rt = r->server->node->runtime;
    if (r->image_id)
        rt->ops->image_remove(rt->self, r->image_id, removed, r);
    else
        repair_end(r, -E_NOMEM, "out of memory");
}

static void found_by_name(void *ctx, const struct runtime_result *result,
                          const struct runtime_image *image)
{
    struct repair *r = ctx;
    if (result->rc < 0) {
        end_with_result(r, result);
        return;
    }
    r->image_id = arena_strdup(&r->arena, image->id);
    remove_image(r);
}

static void match_id(void *ctx, const struct runtime_result *result,
                     const struct runtime_image *image)
{
    struct repair *r = ctx;
    const struct str wanted = json_path_str(r->arguments, "image");
    if (result->rc < 0 || !image || !str_starts(str_of(image->id), STR(ID_PREFIX)))
        return;
    const bool matches =
        str_is(wanted, image->id) ||
        (wanted.n >= SHORT_ID_DIGITS && str_starts(str_of(image->id + strlen(ID_PREFIX)), wanted));
    if (matches && r->image_id)
        err_set(&r->failure, E_CONFLICT, "several images have that ID: give all of it");
    else if (matches)
        r->image_id = arena_strdup(&r->arena, image->id);
}

static void ids_matched(void *ctx, const struct runtime_result *result)
{
    struct repair *r = ctx;
    struct runtime *rt = r->server->node->runtime;
    if (result->rc < 0 || r->failure.code)
        end_with_result(r, result);
    else if (r->image_id)
        remove_image(r);
    else
        rt->ops->image_get(rt->self, json_path_cstr(r->arguments, "image"), found_by_name, r);
}

void repair_remove_image(struct repair *r)
{
    struct runtime *rt = r->server->node->runtime;
    rt->ops->image_list(rt->self, match_id, ids_matched, r);
}
