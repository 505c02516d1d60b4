/* The documents: a head, the paths and the schemas, written piece by piece. */
#include "lib/base/kubernetes.h"
#include "lib/base/limits.h"
#include "lib/codec/json_format.h"
#include "kube/schema/openapi/openapi_int.h"

enum { PIECE_BYTES = 8 * 1024 * 1024 }; /* of one path or schema; a definition has 1.5 MB at most */

static enum openapi_form form_of(const struct openapi_writer *w)
{
    return w->document == OPENAPI_V3_JSON ? OPENAPI_V3 : OPENAPI_V2;
}

/* ---- members ---- */

static void put_member(struct openapi_writer *w, const char *name, const struct json *value)
{
    if (w->any)
        buf_putc(w->out, ',');
    w->any = true;
    json_write_string(w->out, str_of(name));
    buf_putc(w->out, ':');
    json_write(w->out, value);
}

typedef void put_message(struct buf *out, const struct json *value);

/*
 * A pair {1: name, 2: message} as field `inner` of the document's field `outer`. That one is written
 * anew for each: readers put together what comes of one message in several parts, so that none needs
 * to know how long all of them are.
 */
static void put_pair(struct openapi_writer *w, unsigned outer, unsigned inner, const char *name,
                     put_message *put, const struct json *value)
{
    CLEANUP_BUF struct buf message, pair, part;
    buf_init(&message, PIECE_BYTES);
    buf_init(&pair, PIECE_BYTES);
    buf_init(&part, PIECE_BYTES);
    put(&message, value);
    openapi_proto_bytes(&pair, 1, str_of(name));
    openapi_proto_bytes(&pair, 2, buf_str(&message));
    openapi_proto_bytes(&part, inner, buf_str(&pair));
    openapi_proto_bytes(w->out, outer, buf_str(&part));
    if (message.failed || pair.failed || part.failed)
        w->out->failed = true;
}

static bool is_repeated(struct openapi_writer *w, const char *name)
{
    void *earlier = NULL;
    if (w->written && map_set(w->written, str_of(name), w, &earlier) < 0)
        w->out->failed = true;
    return earlier != NULL;
}

static void put_path(void *ctx, const char *path, const struct json *item)
{
    struct openapi_writer *w = ctx;
    if (is_repeated(w, path))
        return;
    if (w->document == OPENAPI_V2_PROTOBUF)
        put_pair(w, 8, 2, path, openapi_proto_path_item, item);
    else
        put_member(w, path, item);
}

int openapi_put_path(struct openapi_writer *w, const char *path, const struct json *item)
{
    put_path(w, path, item);
    return w->out->failed ? -E_NOMEM : 0;
}

int openapi_put_definition(struct openapi_writer *w, const char *name, const struct json *schema)
{
    if (is_repeated(w, name))
        return 0;
    if (w->document == OPENAPI_V2_PROTOBUF)
        put_pair(w, 9, 1, name, openapi_proto_schema, schema);
    else
        put_member(w, name, schema);
    return w->out->failed ? -E_NOMEM : 0;
}

/* ---- parts of a document ---- */

static void put_head(struct openapi_writer *w, const char *title, const char *version)
{
    CLEANUP_BUF struct buf info;
    buf_init(&info, 1000);
    if (w->document == OPENAPI_V2_PROTOBUF) {
        openapi_proto_bytes(w->out, 1, STR("2.0"));
        openapi_proto_bytes(&info, 1, str_of(title));
        openapi_proto_bytes(&info, 2, str_of(version));
        openapi_proto_bytes(w->out, 2, buf_str(&info));
        return;
    }
    json_format(w->out, "{%s,\"info\":{\"title\":\"%s\",\"version\":\"%s\"},\"paths\":{",
                w->document == OPENAPI_V3_JSON ? "\"openapi\":\"3.0.0\"" : "\"swagger\":\"2.0\"",
                title, version);
}

static bool includes(const struct openapi_writer *w, const char *group, const char *version)
{
    if (w->serves && !w->serves(w->ctx, group, version))
        return false;
    return w->document != OPENAPI_V3_JSON ||
           (cstr_eq(w->built_in.group, group) && cstr_eq(w->built_in.version, version));
}

int openapi_begin(struct openapi_writer *w)
{
    if (!w->next_resource && w->document == OPENAPI_V3_JSON && !w->built_in.group)
        put_head(w, "Kubernetes CRD Swagger", "v0.1.0");
    else if (!w->next_resource)
        put_head(w, "Kubernetes", KUBERNETES_VERSION);
    while (w->next_resource < schema_resource_count()) {
        const struct schema_resource *r = schema_resource_at(w->next_resource++);
        if (includes(w, schema_resource_group(r), schema_resource_version(r))) {
            int rc = openapi_put_resource(w, r);
            return rc < 0 ? rc : OPENAPI_MORE;
        }
    }
    return w->out->failed ? -E_NOMEM : 0;
}

int openapi_put_resource(struct openapi_writer *w, const struct schema_resource *r)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, PIECE_BYTES);
    int rc = openapi_resource_paths(&a, r, form_of(w), put_path, w);
    return rc == 0 && w->out->failed ? -E_NOMEM : rc;
}

static void begin_schemas(struct openapi_writer *w)
{
    w->any = false;
    if (w->document == OPENAPI_V3_JSON)
        buf_puts(w->out, "},\"components\":{\"schemas\":{");
    else if (w->document == OPENAPI_V2_JSON)
        buf_puts(w->out, "},\"definitions\":{");
}

static void mark_types(struct openapi_writer *w)
{
    if (!w->built_in.group)
        openapi_mark_meta(w->marks);
    for (size_t i = 0; i < schema_group_version_count(); i++) {
        struct schema_group_version gv = schema_group_version_at(i);
        if (includes(w, gv.group, gv.version))
            openapi_mark_group(str_of(gv.group), str_of(gv.version), w->marks);
    }
}

int openapi_begin_schemas(struct openapi_writer *w)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = PIECE_BYTES};
    if (!w->marks) {
        if (!(w->marks = mem_zalloc(schema_type_count())))
            return -E_NOMEM;
        mark_types(w);
        begin_schemas(w);
    }
    while (w->next_type < schema_type_count() && !w->marks[w->next_type])
        w->next_type++;
    if (w->next_type == schema_type_count())
        return 0;
    const struct schema_type *t = schema_type_at(w->next_type++);
    const struct json *schema = openapi_schema(&a, t, form_of(w));
    int rc = a.failed ? -E_NOMEM : openapi_put_definition(w, schema_type_name(t), schema);
    return rc < 0 ? rc : OPENAPI_MORE;
}

int openapi_end(struct openapi_writer *w)
{
    if (w->document != OPENAPI_V2_PROTOBUF)
        buf_puts(w->out, w->document == OPENAPI_V3_JSON ? "}}}" : "}}");
    return w->out->failed ? -E_NOMEM : 0;
}

void openapi_writer_done(struct openapi_writer *w)
{
    mem_free(w->marks);
    w->marks = NULL;
}
