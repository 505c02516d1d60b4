/* Answers in protobuf: objects, lists, watch events. The wire format is schema/protobuf/protobuf.h's. */
#include "controlplane/api/object.h"
#include "controlplane/api/redaction.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/status.h"
#include "kube/schema/protobuf/protobuf.h"

static const struct schema_type *type_of_tree(const struct json *tree)
{
    struct str version = json_str(json_get(tree, "apiVersion")), group = STR("");
    ptrdiff_t slash = str_find_byte(version, '/');
    if (slash >= 0) {
        group = str_make(version.p, (size_t)slash);
        version = str_make(version.p + slash + 1, version.n - (size_t)slash - 1);
    }
    const struct schema_type *type = schema_type_of_kind(group, version, json_str(json_get(tree, "kind")));
    return protobuf_supports(type) ? type : NULL;
}

static const char partial[] = "PartialObjectMetadata";

int protobuf_put_tree(struct buf *out, const struct json *tree)
{
    const struct schema_type *type = type_of_tree(tree);
    if (!type && !cstr_eq(json_cstr(json_get(tree, "kind")), partial))
        return -E_UNSUPPORTED;
    return protobuf_encode(type, tree, out);
}

/* The stored object in the form asked for. */
static int decode(const struct api_request *r, struct arena *a, const struct schema_resource *res,
                  struct str stored, int64_t revision, struct json **ret)
{
    const int rc = r->accept.form == FORM_PARTIAL ? object_metadata(a, stored, revision, ret)
                                                  : object_decode(a, res, stored, revision, ret);
    if (rc < 0)
        return rc;
    redaction_apply(r, a, *ret);
    return a->failed ? -E_NOMEM : 0;
}

int protobuf_put_stored(const struct api_request *r, struct buf *out,
                        const struct schema_resource *res, struct str stored, int64_t revision)
{
    struct arena a CLEANUP_ARENA;
    struct json *o;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = decode(r, &a, res, stored, revision, &o);
    return rc < 0 ? rc : protobuf_put_tree(out, o);
}

int protobuf_put_item(const struct api_request *r, struct buf *out, const struct schema_resource *res,
                      struct str stored, int64_t revision, struct protobuf_gap *gap)
{
    struct arena a CLEANUP_ARENA;
    struct json *o;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = decode(r, &a, res, stored, revision, &o);
    if (rc < 0)
        return rc;
    const struct schema_type *type = type_of_tree(o);
    return type || r->accept.form == FORM_PARTIAL ? protobuf_encode_item(type, o, gap, out) : -E_UNSUPPORTED;
}

int protobuf_put_list_head(struct api_request *r, struct buf *out, const struct list_meta *meta,
                           size_t item_bytes)
{
    const struct schema_resource *res = r->resource;
    struct arena *a = &r->arena;
    const char *group = schema_resource_group(res);
    struct json *m = json_new(a, JSON_OBJECT);
    json_set_cstr(a, m, "resourceVersion", arena_printf(a, "%lld", (long long)meta->revision));
    if (meta->next)
        json_set_cstr(a, m, "continue", meta->next);
    if (meta->next && meta->remaining >= 0)
        json_set_i64(a, m, "remainingItemCount", meta->remaining);
    const char *version =
        arena_printf(a, "%s%s%s", group, group[0] ? "/" : "", schema_resource_version(res));
    const char *kind = schema_resource_list_kind(res);
    if (r->accept.form == FORM_PARTIAL) {
        version = "meta.k8s.io/v1";
        kind = "PartialObjectMetadataList";
    }
    return a->failed ? -E_NOMEM : protobuf_encode_list_head(str_of(version), str_of(kind), m, item_bytes, out);
}

void protobuf_reply_list(struct api_request *r, const struct list_meta *meta, struct str items)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, LIMIT_REQUEST_ARENA);
    int rc = protobuf_put_list_head(r, &out, meta, items.n);
    buf_append_str(&out, items);
    protobuf_encode_list_end(&out);
    if (rc < 0 || out.failed)
        fail_memory(r);
    else
        reply_bytes(r, 200, reply_content_type(r), buf_str(&out));
}

int protobuf_put_event(struct buf *out, const char *type, const struct json *tree)
{
    struct buf object CLEANUP_BUF;
    buf_init(&object, LIMIT_REQUEST_ARENA);
    int rc = protobuf_put_tree(&object, tree);
    return rc < 0 ? rc : protobuf_encode_event(type, buf_str(&object), out);
}

int protobuf_put_stored_event(const struct api_request *r, struct buf *out, const char *type,
                              const struct schema_resource *res, struct str stored,
                              int64_t revision)
{
    struct buf object CLEANUP_BUF;
    buf_init(&object, LIMIT_REQUEST_ARENA);
    int rc = protobuf_put_stored(r, &object, res, stored, revision);
    return rc < 0 ? rc : protobuf_encode_event(type, buf_str(&object), out);
}
