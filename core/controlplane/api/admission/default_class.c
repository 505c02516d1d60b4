/* The default of several classes. See default_class.h. */
#include "controlplane/api/admission/default_class.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"

struct find {
    struct arena *a;
    const char *const *annotations;
    const struct json *found;
};

static bool annotated(const struct find *f, const struct json *class)
{
    const struct json *all = json_path(class, "metadata.annotations");
    for (const char *const *name = f->annotations; *name; name++)
        if (str_is(json_str(json_get(all, *name)), "true"))
            return true;
    return false;
}

/* In the store's order, which is by name: of equals the first stays. */
static bool look(void *ctx, struct store_value *v)
{
    struct find *f = ctx;
    struct json *o;
    if (json_parse(f->a, store_value_bytes(v), NULL, &o, NULL) == 0 && annotated(f, o) &&
        (!f->found || str_cmp(json_path_str(o, "metadata.creationTimestamp"),
                              json_path_str(f->found, "metadata.creationTimestamp")) > 0))
        f->found = o;
    return true;
}

static const struct json *find(struct api *api, struct arena *a, const char *group,
                               const char *resource, const char *const *annotations)
{
    struct find f = {a, annotations, NULL};
    struct str from = object_key_of(a, group, resource, STR(""), STR(""));
    char *to = from.p ? arena_strndup(a, from.p, from.n) : NULL;
    struct store_snapshot *snap;
    if (!to || store_snapshot_take(api->store, &snap) < 0) {
        a->failed = true;
        return NULL;
    }
    to[from.n - 1]++; /* behind the closing slash */
    store_snapshot_range(snap, from, str_make(to, from.n), look, &f);
    store_snapshot_release(snap);
    return f.found;
}

const struct json *default_storage_class(struct api *api, struct arena *a)
{
    static const char *const names[] = {"storageclass.kubernetes.io/is-default-class",
                                        "storageclass.beta.kubernetes.io/is-default-class", NULL};
    return find(api, a, "storage.k8s.io", "storageclasses", names);
}

const struct json *default_ingress_class(struct api *api, struct arena *a)
{
    static const char *const names[] = {"ingressclass.kubernetes.io/is-default-class", NULL};
    return find(api, a, "networking.k8s.io", "ingressclasses", names);
}
