/* Objects as bytes in one allocation. See object.h. */
#include "client/object.h"

#include "base/assert.h"
#include "base/limits.h"

enum { BORROWED_LEAST = 256 };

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
 * update without them keeps what the server has. Returns where the metadata ends. */
static size_t write_lean(struct buf *out, const struct json *tree, const struct json *meta)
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
    size_t head = buf_len(out);
    for (const struct json *m = json_first(tree); m; m = m->next)
        if (m != meta && !names_type(m))
            write_member(out, m);
    buf_putc(out, '}');
    return head;
}

int object_new(const struct json *tree, struct object **ret_object)
{
    return object_borrow(tree, NULL, NULL, ret_object);
}

int object_borrow(const struct json *tree, const struct object_lender *lender, const char *collection,
                  struct object **ret_object)
{
    const struct json *meta = json_get(tree, "metadata");
    struct str name = json_path_str(meta, "name"), ns = json_path_str(meta, "namespace");
    struct str uid = json_path_str(meta, "uid"), owner = str_of(controller_of(meta));
    struct buf text CLEANUP_BUF;
    int64_t revision = 0;

    buf_init(&text, LIMIT_OBJECT_BYTES * 2);
    if (name.n == 0)
        return -E_INVALID;
    struct str rv = json_path_str(meta, "resourceVersion");
    if (rv.n && str_to_i64(rv, &revision) < 0)
        return -E_INVALID;
    size_t head = write_lean(&text, tree, meta);
    if (text.failed)
        return -E_NOMEM;
    struct str rest = str_make(buf_str(&text).p + head, buf_len(&text) - head), lent = {0};
    void *loan = lender && rest.n >= BORROWED_LEAST ? lender->lend(lender->ctx, collection, ns, name, &lent) : NULL;
    bool borrows = loan && str_ends(lent, rest);
    if (borrows)
        buf_truncate(&text, head);
    struct object *o = mem_alloc(sizeof *o + name.n + ns.n + uid.n + owner.n + buf_len(&text) + 5);
    if (loan && !(o && borrows))
        lender->give_back(loan);
    if (!o)
        return -E_NOMEM;
    char *at = (char *)(o + 1);
    *o = (struct object){.refs = 1, .resource_version = revision};
    if (borrows) {
        o->borrowed = str_make(lent.p + lent.n - rest.n, rest.n);
        o->loan = loan;
        o->give_back = lender->give_back;
    }
    o->deleting = !json_absent(json_get(meta, "deletionTimestamp"));
    o->namespace = place(&at, ns);
    o->name = place(&at, name);
    o->uid = place(&at, uid);
    o->controller_uid = place(&at, owner);
    o->json.n = buf_len(&text);
    o->json.p = place(&at, buf_str(&text));
    *ret_object = o;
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
    if (o->loan)
        o->give_back(o->loan);
    mem_free(o);
}

bool object_mentions(const struct object *o, struct str text)
{
    return str_find(o->json, text) >= 0 || str_find(o->borrowed, text) >= 0;
}

struct json *object_json(const struct object *o, struct arena *a)
{
    struct json *tree = NULL;
    if (!o)
        return NULL;
    struct str text = o->loan ? arena_join(a, (struct str[]){o->json, o->borrowed}, 2) : o->json;
    return text.p && json_parse(a, text, NULL, &tree, NULL) == 0 ? tree : NULL;
}

const struct json *object_read(const struct object *o, struct arena *a)
{
    return o && o->tree ? o->tree : object_json(o, a);
}
