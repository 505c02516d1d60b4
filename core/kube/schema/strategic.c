/*
 * Strategic merge patch (apimachinery/pkg/util/strategicpatch, the applying half). Works in place
 * on a clone of the object, with a clone of the patch.
 *
 * Maps merge member by member. A list merges when its field says so: maps in it by their merge key,
 * plain values as a set; every other list is replaced. The order of a merged list is the patch's
 * (or $setElementOrder's) for what it names, with the other elements kept where they stood relative
 * to elements that both know.
 *
 * Server-side apply will stand beside this file; it shares nothing but the tables.
 */
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"
#include "kube/schema/merged_list.h"
#include "kube/schema/schema_int.h"

enum { DEPTH_MOST = 2 * LIMIT_JSON_DEPTH };
/* Merging into an element takes work in proportion to its size, and a patch can name one repeatedly. */
enum { MERGED_MAX_BYTES = 32 * 1024 * 1024, VALUE_BYTES = 8 };

#define DIRECTIVE     "$patch"
#define DELETE_PREFIX "$deleteFromPrimitiveList/"
#define ORDER_PREFIX  "$setElementOrder/"
#define RETAIN_KEYS   "$retainKeys"

struct merger {
    struct arena *arena;
    uint32_t depth;
    size_t merged_bytes;
    struct err *err;
};

static int merge_map(struct merger *m, const struct schema_type *type, struct json *object,
                     struct json *patch, struct json **ret);

static int fail_memory(struct merger *m)
{
    return err_set(m->err, E_NOMEM, "out of memory while merging");
}

static int fail(struct merger *m, const char *what, struct str name)
{
    return err_set(m->err, E_BAD_REQUEST, "invalid strategic merge patch: %s \"%.*s\"", what,
                   (int)(name.n < 120 ? name.n : 120), name.p ? name.p : "");
}

/* Takes the first element off a list; NULL when it is empty. */
static struct json *shift(struct json *list)
{
    struct json *e = json_first(list);
    if (e)
        json_remove_at(list, 0);
    return e;
}

/*
 * Carries out and takes out the elements of a patch that are directives. *ret_replace: the whole
 * list is replaced by what is left of the patch.
 */
static int list_directives(struct merger *m, struct merged_list *list, struct json *patch, const char *key,
                           bool *ret_replace)
{
    *ret_replace = false;
    for (uint32_t left = json_count(patch); left > 0; left--) {
        struct json *e = shift(patch), *directive = json_get(e, DIRECTIVE);
        struct str what = json_str(directive);
        if (!directive || str_is(what, "merge")) {
            json_remove(e, DIRECTIVE);
            json_append(m->arena, patch, e);
        } else if (str_is(what, "replace")) {
            *ret_replace = true;
        } else if (!str_is(what, "delete")) {
            return fail(m, "unknown $patch directive", what);
        } else if (!json_get(e, key)) {
            return fail(m, "an element to delete lacks the merge key", str_of(key));
        } else {
            merged_list_remove(list, e);
        }
    }
    return 0;
}

static size_t size_of(const struct json *j)
{
    size_t bytes = VALUE_BYTES + j->key.n + json_str(j).n;
    const struct str text = json_unread_text(j);
    if (text.p)
        return bytes + text.n;
    for (const struct json *member = json_first(j); member; member = member->next)
        bytes += size_of(member);
    return bytes;
}

static int merge_element(struct merger *m, const struct schema_type *type, struct merged_list *list,
                         struct json *element, const char *key)
{
    struct json *merged, *there = NULL;
    if (!json_is(element, JSON_OBJECT))
        return fail(m, "an element of a list of objects is not an object; merge key", str_of(key));
    if (!json_get(element, key))
        return fail(m, "an element lacks the merge key", str_of(key));
    there = merged_list_find(list, element);
    if (there && (m->merged_bytes += size_of(there)) > MERGED_MAX_BYTES)
        return err_set(m->err, E_TOO_LARGE,
                       "a strategic merge patch repeats the merge key \"%s\" too often: name each element once", key);
    struct json *on = there ? there : json_new(m->arena, JSON_OBJECT);
    if (!on)
        return fail_memory(m);
    int rc = merge_map(m, type, on, element, &merged);
    if (rc)
        return rc;
    if (!there && !json_get(merged, key) && !json_set(m->arena, merged, key, json_new(m->arena, JSON_NULL)))
        return fail_memory(m); /* a null key still gives it its place in the order */
    if (!there) /* elements with a directive are gone by now, so merged is `on` */
        merged_list_append(list, merged);
    return 0;
}

/* order may be NULL: then the patch itself gives it. patch may be NULL: only the order changes. */
static int merge_list(struct merger *m, const struct schema_field *f, struct json *list,
                      struct json *patch, const struct json *order)
{
    const char *key = schema_field_patch_key(f);
    struct merged_list merged;
    bool replace = false;
    order = order ? order : patch;
    if (merged_list_init(&merged, m->arena, list, key, json_count(patch) + json_count(order)) < 0)
        return fail_memory(m);
    for (const struct json *o = json_first(order); o; o = o->next)
        merged_list_name(&merged, o);
    int rc = *key ? list_directives(m, &merged, patch, key, &replace) : 0;
    if (rc)
        return rc;
    if (replace) {
        list->list = patch->list;
        return merge_list(m, f, list, NULL, order);
    }
    for (struct json *e = shift(patch); e && rc == 0; e = rc ? NULL : shift(patch)) {
        if (*key)
            rc = merge_element(m, schema_field_type(f), &merged, e, key);
        else if (!merged_list_find(&merged, e))
            merged_list_append(&merged, e);
    }
    if (rc == 0)
        merged_list_finish(&merged, !order ? MERGED_IN_PLACE : patch && !*key ? MERGED_FIRST_ONLY : MERGED_ADJACENT);
    return rc;
}

/* A list that the object lacks loses only directives and nulls: elements may share a merge key. */
static int take_new_list(struct merger *m, const struct schema_field *f, struct json *list)
{
    for (uint32_t left = json_count(list); left > 0; left--) {
        struct json *e = shift(list);
        if (json_get(e, DIRECTIVE) && !str_is(json_str(json_get(e, DIRECTIVE)), "merge"))
            continue;
        if (json_is(e, JSON_OBJECT)) {
            struct json *empty = json_new(m->arena, JSON_OBJECT);
            int rc = empty ? merge_map(m, schema_field_type(f), empty, e, &e) : fail_memory(m);
            if (rc)
                return rc;
        }
        json_append(m->arena, list, e);
    }
    return 0;
}

static int apply_retain_keys(struct merger *m, struct json_index *members, struct json *patch)
{
    struct json *keys = json_get(patch, RETAIN_KEYS), set = {.type = JSON_OBJECT};
    if (!keys)
        return 0;
    if (!json_is(keys, JSON_ARRAY))
        return fail(m, "not a list:", STR(RETAIN_KEYS));
    json_remove(patch, RETAIN_KEYS);
    CLEANUP_JSON_INDEX struct json_index retained = json_index_of(&set);
    for (struct json *k = shift(keys); k; k = shift(keys))
        if (k->type == JSON_STRING && !json_index_set(&retained, m->arena, k->string, k))
            return fail_memory(m);
    for (struct json *p = json_first(patch); p; p = p->next)
        if (p->key.n && p->key.p[0] != '$' && p->type != JSON_NULL &&
            !json_index_get(&retained, p->key))
            return fail(m, "a field of the patch is missing in $retainKeys:", p->key);
    for (struct json *o = json_first(members->object), *next; o; o = next) {
        next = o->next;
        if (!json_index_get(&retained, o->key))
            json_index_remove(members, o->key);
    }
    return 0;
}

/* $deleteFromPrimitiveList/x: the values listed leave object.x. */
static int apply_deletions(struct merger *m, struct json_index *members,
                           const struct json *directive)
{
    struct str name = str_make(directive->key.p + sizeof(DELETE_PREFIX) - 1,
                               directive->key.n - (sizeof(DELETE_PREFIX) - 1));
    struct json *list = json_index_get(members, name);
    if (!json_is(directive, JSON_ARRAY))
        return fail(m, "not a list:", directive->key);
    if (!json_is(list, JSON_ARRAY))
        return 0;
    struct merged_list rest;
    if (merged_list_init(&rest, m->arena, list, "", 0) < 0)
        return fail_memory(m);
    for (const struct json *v = json_first(directive); v; v = v->next)
        merged_list_remove(&rest, v);
    merged_list_finish(&rest, MERGED_IN_PLACE);
    return 0;
}

/* $setElementOrder/x without a list x in the patch: only the order changes. */
static int apply_order(struct merger *m, const struct schema_type *type, struct json *object,
                       const struct json *order, const struct json *patch)
{
    struct str name = str_make(order->key.p + sizeof(ORDER_PREFIX) - 1,
                               order->key.n - (sizeof(ORDER_PREFIX) - 1));
    const struct schema_field *f = type ? schema_type_field(type, name) : NULL;
    struct json *list = json_get_str(object, name);
    if (!json_is(order, JSON_ARRAY))
        return fail(m, "not a list:", order->key);
    if (!f || !(f->patch & SCHEMA_PATCH_MERGE))
        return fail(m, "$setElementOrder for a list that is not merged:", name);
    if (json_get_str(patch, name) || !json_is(list, JSON_ARRAY))
        return 0; /* merge_list takes care of it */
    return merge_list(m, f, list, NULL, order);
}

/* One ordinary member of the patch; value is taken out of the patch already. */
static int merge_member(struct merger *m, const struct schema_type *type,
                        struct json_index *members, struct json *value, const struct json *order)
{
    const struct schema_field *f = type ? schema_type_field(type, value->key) : NULL;
    struct json *there = json_index_get(members, value->key);
    bool merges = !f || f->wrap != SCHEMA_ONE || !(f->patch & SCHEMA_PATCH_REPLACE);
    if (value->type == JSON_NULL || (json_absent(there) && str_is(json_str(json_get(value, DIRECTIVE)), "delete"))) {
        json_index_remove(members, value->key);
        return 0;
    }
    if (value->type == JSON_OBJECT && merges) {
        const struct schema_type *inner = f && f->wrap == SCHEMA_ONE ? schema_field_type(f) : NULL;
        struct json *on = json_is(there, JSON_OBJECT) ? there : json_new(m->arena, JSON_OBJECT);
        struct json *merged = NULL;
        int rc = on ? merge_map(m, inner, on, value, &merged) : fail_memory(m);
        if (rc)
            return rc;
        return json_index_set(members, m->arena, value->key, merged) ? 0 : fail_memory(m);
    }
    if (value->type == JSON_ARRAY && f && f->wrap == SCHEMA_ARRAY &&
        (f->patch & SCHEMA_PATCH_MERGE)) {
        const bool is_new = !json_is(there, JSON_ARRAY);
        struct json *on = is_new ? value : there;
        int rc = is_new ? take_new_list(m, f, value) : 0;
        rc = rc ? rc : merge_list(m, f, on, is_new ? NULL : value, order);
        if (rc)
            return rc;
        return json_index_set(members, m->arena, value->key, on) ? 0 : fail_memory(m);
    }
    return json_index_set(members, m->arena, value->key, value) ? 0 : fail_memory(m);
}

/* Moves the $setElementOrder lists out of the patch, under the names of their lists. */
static int take_orders(struct merger *m, const struct schema_type *type, struct json *object,
                       struct json *patch, struct json *orders)
{
    int rc = 0;
    for (struct json *p = json_first(patch); p && rc == 0; p = p->next)
        if (str_starts(p->key, STR(ORDER_PREFIX)))
            rc = apply_order(m, type, object, p, patch);
    for (struct json *p = json_first(patch), *next; p && rc == 0; p = next) {
        next = p->next;
        if (!str_starts(p->key, STR(ORDER_PREFIX)))
            continue;
        struct str name =
            str_make(p->key.p + sizeof(ORDER_PREFIX) - 1, p->key.n - (sizeof(ORDER_PREFIX) - 1));
        json_remove_key(patch, p->key);
        if (!json_set_key(m->arena, orders, name, p))
            rc = fail_memory(m);
    }
    return rc;
}

static int merge_members(struct merger *m, const struct schema_type *type, struct json *object,
                         struct json *patch)
{
    struct json orders = {.type = JSON_OBJECT};
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(object);
    int rc = apply_retain_keys(m, &members, patch);
    rc = rc ? rc : take_orders(m, type, object, patch, &orders);
    for (struct json *p = json_first(patch); p && rc == 0; p = p->next)
        if (str_starts(p->key, STR(DELETE_PREFIX)))
            rc = apply_deletions(m, &members, p);
    /* A member may move into the object, so nothing looks at the patch's list from here on. */
    for (struct json *p = json_first(patch), *next; p && rc == 0; p = next) {
        next = p->next;
        if (!str_starts(p->key, STR(DELETE_PREFIX)))
            rc = merge_member(m, type, &members, p, json_get_str(&orders, p->key));
    }
    return rc;
}

static int merge_map(struct merger *m, const struct schema_type *type, struct json *object,
                     struct json *patch, struct json **ret)
{
    struct json *directive = json_get(patch, DIRECTIVE);
    struct str what = json_str(directive);
    if (directive) {
        json_remove(patch, DIRECTIVE);
        if (str_is(what, "delete"))
            patch = json_new(m->arena, JSON_OBJECT);
        else if (!str_is(what, "replace") && !str_is(what, "merge"))
            return fail(m, "unknown $patch directive", what);
        if (!patch)
            return fail_memory(m);
        if (!str_is(what, "merge")) {
            *ret = patch;
            return 0;
        }
    }
    if (++m->depth > DEPTH_MOST)
        return err_set(m->err, E_BAD_REQUEST, "invalid strategic merge patch: nested too deeply");
    int rc = merge_members(m, type, object, patch);
    m->depth--;
    if (rc == 0)
        *ret = object;
    return rc;
}

int schema_strategic_merge(struct arena *a, const struct schema_type *type,
                           const struct json *object, const struct json *patch,
                           struct json **ret_merged, struct err *err)
{
    struct merger m = {.arena = a, .err = err};
    struct json *result = NULL;
    if (!json_is(patch, JSON_OBJECT))
        return err_set(err, E_BAD_REQUEST, "a strategic merge patch must be an object");
    struct json *target = json_clone_nodes(a, object), *own = json_clone_nodes(a, patch);
    if (!target || !own)
        return fail_memory(&m);
    int rc = merge_map(&m, type, target, own, &result);
    if (rc == 0)
        *ret_merged = result;
    return rc;
}
