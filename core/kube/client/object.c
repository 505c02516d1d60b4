/* Objects as bytes in one allocation. See object.h. */
#include "kube/client/object.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "kube/client/client.h"
#include "lib/codec/json_lazy.h"

static const char *controller_of(const struct json *meta)
{
    for (struct json *o = json_first(json_get(meta, "ownerReferences")); o; o = o->next)
        if (json_bool(json_get(o, "controller"), false))
            return json_cstr(json_get(o, "uid"));
    return "";
}

static const char *place(char **at, struct str s)
{
    char *to = *at;
    if (s.n)
        memcpy(to, s.p, s.n);
    to[s.n] = 0;
    *at += s.n + 1;
    return to;
}

static void write_key(struct buf *out, struct str key)
{
    struct str so_far = buf_str(out);
    if (so_far.n && so_far.p[so_far.n - 1] != '{')
        buf_putc(out, ',');
    json_write_string(out, key);
    buf_putc(out, ':');
}

static void write_member(struct buf *out, const struct json *m)
{
    write_key(out, m->key);
    json_write(out, m);
}

static bool names_type(const struct json *m)
{
    return str_eq(m->key, STR("kind")) || str_eq(m->key, STR("apiVersion"));
}

/* All but managedFields, which no consumer asks for and which are a third of many objects: an
 * update without them keeps what the server has. */
static void write_lean(struct buf *out, const struct json *tree, const struct json *meta)
{
    buf_putc(out, '{');
    for (const struct json *m = json_first(tree); m; m = m->next)
        if (names_type(m))
            write_member(out, m);
    write_key(out, meta->key);
    buf_putc(out, '{');
    for (const struct json *m = json_first(meta); m; m = m->next)
        if (!str_eq(m->key, STR("managedFields")))
            write_member(out, m);
    buf_putc(out, '}');
    for (const struct json *m = json_first(tree); m; m = m->next)
        if (m != meta && !names_type(m))
            write_member(out, m);
    buf_putc(out, '}');
}

static int make(const struct json *meta, int64_t revision, struct str text, struct object **ret_object)
{
    struct str name = json_path_str(meta, "name"), ns = json_path_str(meta, "namespace");
    struct str uid = json_path_str(meta, "uid"), owner = str_of(controller_of(meta));
    if (name.n == 0)
        return -E_INVALID;
    struct object *o = mem_alloc(sizeof *o + name.n + ns.n + uid.n + owner.n + text.n + 5);
    if (!o)
        return -E_NOMEM;
    char *at = (char *)(o + 1);
    *o = (struct object){.refs = 1, .resource_version = revision};
    o->deleting = !json_absent(json_get(meta, "deletionTimestamp"));
    o->namespace = place(&at, ns);
    o->name = place(&at, name);
    o->uid = place(&at, uid);
    o->controller_uid = place(&at, owner);
    o->json = str_make(place(&at, text), text.n);
    *ret_object = o;
    return 0;
}

int object_new(const struct json *tree, struct object **ret_object)
{
    const struct json *meta = json_get(tree, "metadata");
    struct str rv = json_path_str(meta, "resourceVersion");
    struct buf text CLEANUP_BUF;
    int64_t revision = 0;

    buf_init(&text, LIMIT_OBJECT_BYTES * 2);
    if (!json_path_str(meta, "name").n || (rv.n && str_to_i64(rv, &revision) < 0))
        return -E_INVALID;
    write_lean(&text, tree, meta);
    return text.failed ? -E_NOMEM : make(meta, revision, buf_str(&text), ret_object);
}

/* ---- objects that the store holds ---- */

static void prepend(struct arena *a, struct json *object, struct str key, struct str value)
{
    struct json *first = json_first(object), *m = first ? json_new_str(a, value) : NULL;
    if (!m)
        return;
    m->key = key;
    m->next = first;
    object->list.first = m;
    object->list.count++;
}

/* Takes managedFields out of the tree, and finds the stored text around them. False: they are in a form or
 * place that the API server does not give them. */
static bool cut_managed(const struct client_stored *s, size_t size, struct json *meta,
                        struct object_range ret_parts[2])
{
    const size_t start = strlen("{\"metadata\":"), key = strlen(",\"managedFields\":");
    const struct str whole = json_unread_text(meta);
    const struct json *list = json_get(meta, "managedFields");
    const struct str managed = json_unread_text(list);
    const bool usual = whole.p && (!list || (managed.p && list != json_first(meta)));
    json_remove(meta, "managedFields");
    if (!usual)
        return false;
    const size_t end = s->metadata_only ? start + whole.n : size - 1;
    const size_t from = list ? start + (size_t)(managed.p - whole.p) - key : end;
    const size_t to = list ? from + key + managed.n : end;
    ret_parts[0] = (struct object_range){(uint32_t)(start + 1), (uint32_t)(from - start - 1)};
    ret_parts[1] = (struct object_range){(uint32_t)to, (uint32_t)(end - to)};
    return true;
}

/* The stored text as if it ended behind its metadata, which is a small part of a large object. */
static struct str metadata_text(struct arena *a, struct str text)
{
    const size_t start = strlen("{\"metadata\":");
    const size_t size = text.n > start ? json_container_size(str_make(text.p + start, text.n - start)) : 0;
    return size ? arena_join(a, (struct str[]){str_make(text.p, start + size), STR("}")}, 2) : text;
}

int object_of_stored(struct arena *a, const struct client_stored *s, const struct json **ret_tree,
                     struct object **ret_object)
{
    struct json *tree;
    struct object_range borrowed[2];
    const struct str whole = s->ops->text(s->holder, a), text = s->metadata_only ? metadata_text(a, whole) : whole;
    struct buf digits CLEANUP_BUF;
    buf_init(&digits, 24);
    buf_put_i64(&digits, s->revision);
    int rc = digits.failed || !text.p ? -E_NOMEM : json_parse_lazily(a, text, &tree);
    if (rc < 0)
        return rc;
    struct json *meta = json_get(tree, "metadata");
    const bool borrows = cut_managed(s, text.n, meta, borrowed) && meta == json_first(tree);
    prepend(a, meta, STR("resourceVersion"), buf_str(&digits));
    prepend(a, tree, STR("apiVersion"), s->api_version);
    prepend(a, tree, STR("kind"), s->kind);
    const struct str type = arena_join(a, (struct str[]){s->kind, STR(" "), s->api_version}, 3);
    if (!json_lazy_reserve(a, tree, text.n))
        return -E_NOMEM;
    rc = borrows ? make(meta, s->revision, type, ret_object) : object_new(tree, ret_object);
    if (rc < 0)
        return rc;
    if (borrows) {
        s->ops->ref(s->holder);
        memcpy((*ret_object)->borrowed, borrowed, sizeof borrowed);
        (*ret_object)->holder = s->holder;
        (*ret_object)->holder_ops = s->ops;
    }
    *ret_tree = tree;
    return 0;
}

struct object *object_ref(struct object *o)
{
    ASSERT(!o || o->refs > 0);
    if (o)
        o->refs++;
    return o;
}

void object_unref(struct object *o)
{
    ASSERT(!o || o->refs > 0);
    if (!o || --o->refs)
        return;
    if (o->holder)
        o->holder_ops->unref(o->holder);
    mem_free(o);
}

/* False: out of memory. */
static bool borrow(const struct object *o, struct arena *a, struct str ret_parts[2])
{
    const struct str text = o->holder_ops->text(o->holder, a);
    for (size_t i = 0; text.p && i < 2; i++)
        ret_parts[i] = str_make(text.p + o->borrowed[i].from, o->borrowed[i].size);
    return text.p != NULL;
}

bool object_mentions(const struct object *o, struct str text)
{
    struct arena a CLEANUP_ARENA;
    struct str parts[2];
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return str_find(o->json, text) >= 0 ||
           (o->holder && (!borrow(o, &a, parts) || str_find(parts[0], text) >= 0 || str_find(parts[1], text) >= 0));
}

static struct str whole_text(const struct object *o, struct arena *a)
{
    struct arena scratch CLEANUP_ARENA;
    struct buf digits CLEANUP_BUF;
    struct str kind, api_version = o->json, borrowed[2];
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    buf_init(&digits, 24);
    buf_put_i64(&digits, o->resource_version);
    str_split(&api_version, ' ', &kind);
    if (digits.failed || !borrow(o, &scratch, borrowed)) {
        a->failed = true;
        return str_make(NULL, 0);
    }
    const struct str parts[] = {STR("{\"kind\":\""), kind, STR("\",\"apiVersion\":\""), api_version,
                                STR("\",\"metadata\":{\"resourceVersion\":\""), buf_str(&digits), STR("\","),
                                borrowed[0], borrowed[1], STR("}")};
    return arena_join(a, parts, sizeof parts / sizeof parts[0]);
}

struct json *object_json(const struct object *o, struct arena *a)
{
    struct json *tree = NULL;
    if (!o)
        return NULL;
    struct str text = o->holder ? whole_text(o, a) : o->json;
    return text.p && json_parse(a, text, NULL, &tree, NULL) == 0 ? tree : NULL;
}

const struct json *object_read(const struct object *o, struct arena *a)
{
    return o && o->tree ? o->tree : object_json(o, a);
}
