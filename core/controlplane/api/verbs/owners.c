/* See owners.h. */
#include "controlplane/api/verbs/owners.h"

#include "kube/schema/json_sort.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"

static struct json *owners_of(const struct json *object)
{
    return json_path(object, "metadata.ownerReferences");
}

/* False if `seen` has an equal one. */
static bool remember(struct arena *a, struct json_index *seen, const struct json *owner)
{
    struct json *sorted = json_clone_nodes(a, owner);
    if (!sorted)
        return true;
    CLEANUP_BUF struct buf key;
    buf_init(&key, LIMIT_REQUEST_ARENA);
    json_sort(sorted);
    json_write(&key, sorted);
    a->failed |= key.failed;
    if (json_index_get(seen, buf_str(&key)))
        return false;
    json_index_set(seen, a, buf_str(&key), sorted);
    return true;
}

void owners_deduplicate(struct write *w)
{
    const struct json *owners = owners_of(w->object), *repeated = NULL;
    if (json_count(owners) < 2 || json_equal(owners, owners_of(w->old)))
        return;
    CLEANUP_JSON_INDEX struct json_index seen = json_index_of(json_new(w->a, JSON_OBJECT));
    struct json *kept = json_new(w->a, JSON_ARRAY);
    for (const struct json *o = json_first(owners); o; o = o->next)
        if (remember(w->a, &seen, o))
            json_append(w->a, kept, json_clone_nodes(w->a, o));
        else
            repeated = o;
    if (!repeated)
        return;
    json_set_path(w->a, w->object, "metadata.ownerReferences", kept);
    request_warn(
        w->r,
        ".metadata.ownerReferences contains duplicate entries, such as UID %s: they are dropped",
        json_path_cstr(repeated, "uid"));
}

static bool has_version(const struct json *owner)
{
    const struct str text = json_path_str(owner, "apiVersion");
    const size_t start = (size_t)(str_find_byte(text, '/') + 1);
    return start < text.n && str_find_byte(str_make(text.p + start, text.n - start), '/') < 0;
}

static bool is_event(const struct json *owner)
{
    return str_is(json_path_str(owner, "kind"), "Event") &&
           str_is(json_path_str(owner, "apiVersion"), "v1");
}

static bool has_invalid_type(const struct json *owners)
{
    const struct json *o = json_first(owners);
    while (o && has_version(o) && !is_event(o))
        o = o->next;
    return o != NULL;
}

void owners_validate(struct write *w)
{
    static const char *const required[] = {"kind", "name", "uid"};
    const struct field *f = FIELD(FIELD(NULL, "metadata"), "ownerReferences");
    const struct json *owners = owners_of(w->object), *controllers[2];
    /* Earlier releases stored such references. */
    const bool checks_types = has_invalid_type(owners) && !has_invalid_type(owners_of(w->old));
    int64_t index = 0, controller_count = 0;
    for (const struct json *o = json_first(owners); o; o = o->next, index++) {
        const struct str version = json_path_str(o, "apiVersion");
        if (!version.n || (checks_types && !has_version(o)))
            field_invalid_str(&w->errors, FIELD(FIELD_AT(f, index), "apiVersion"), version,
                              "version must not be empty");
        for (size_t i = 0; i < sizeof required / sizeof required[0]; i++)
            if (!json_path_str(o, required[i]).n)
                field_invalid_str(&w->errors, FIELD(FIELD_AT(f, index), required[i]), STR(""),
                                  "must not be empty");
        if (checks_types && is_event(o))
            field_invalid(&w->errors, FIELD_AT(f, index), o,
                          "/v1, Kind=Event is disallowed from being an owner");
        if (controller_count < 2 && json_path_bool(o, "controller", false))
            controllers[controller_count++] = o;
    }
    if (controller_count < 2)
        return;
    const char *why = arena_printf(
        w->a,
        "Only one reference can have Controller set to true. Found \"true\" in references for "
        "%s/%s and %s/%s",
        json_path_cstr(controllers[0], "kind"), json_path_cstr(controllers[0], "name"),
        json_path_cstr(controllers[1], "kind"), json_path_cstr(controllers[1], "name"));
    field_invalid(&w->errors, f, owners, why ? why : "");
}
