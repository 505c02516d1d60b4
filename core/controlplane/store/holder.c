/* See holder.h. A value must have the same holder when it is added and when it is removed, so that
 * is found without allocating, by a search in the compact JSON that the API server stores. */
#include "controlplane/store/holder.h"

#include "kube/machine_api/route_set.h"
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"
#include "lib/codec/json_lazy.h"

enum { SMALL_LEASE_BYTES = 2048 };

/* Empty if either is missing. */
static struct str between(struct str text, const char *start, char end)
{
    const char *from = text.n ? memmem(text.p, text.n, start, strlen(start)) : NULL;
    if (!from)
        return STR("");
    from += strlen(start);
    const char *to = memchr(from, end, (size_t)(text.p + text.n - from));
    return str_make(from, to ? (size_t)(to - from) : 0);
}

static struct str causing_namespace(struct str key, struct str text)
{
    static const char *const references[][2] = {
        {"/core/persistentvolumes/", "\"claimRef\":{"},
        {"/networking.k8s.io/ipaddresses/", "\"parentRef\":{"},
        {"/snapshot.storage.k8s.io/volumesnapshotcontents/", "\"volumeSnapshotRef\":{"},
    };
    if (str_starts(key, STR("/alloc/")))
        return between(text, "", '/');
    if (str_starts(key, STR("/core/secrets/" ROUTE_SET_NAMESPACE "/")))
        return between(between(text, "\"" ROUTING_SOURCE "\":\"", '"'), "/", '/');
    if (str_starts(key, STR("/storage.k8s.io/volumeattachments/")))
        return between(text, "\"" ATTACHMENT_NAMESPACE "\":\"", '"');
    for (size_t i = 0; i < sizeof references / sizeof references[0]; i++)
        if (str_starts(key, str_of(references[i][0])))
            return between(between(text, references[i][1], '}'), "\"namespace\":\"", '"');
    return STR("");
}

struct str store_holder(struct str key, struct str text)
{
    const struct str resource = store_key_resource(key);
    if (resource.n <= 1)
        return STR("");
    struct str name = causing_namespace(key, text);
    if (!name.n)
        name = between(str_make(key.p + resource.n, key.n - resource.n), "", '/');
    return name.n ? name : resource;
}

struct str store_value_holder(const struct store_value *v)
{
    /* Only pods are packed, and their key says it all. */
    return store_holder(store_value_key(v), v->delta_size ? STR("") : store_value_bytes(v));
}

static bool differs(const struct json *before, const struct json *after, const char *path)
{
    return json_path(after, path) && !json_equal(json_path(before, path), json_path(after, path));
}

enum store_update store_update_of(const struct store_value *old, struct str text)
{
    const struct str resource = store_key_resource(store_value_key(old));
    struct arena a CLEANUP_ARENA = {0};
    struct json *before, *after;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str old_text = store_value_text(old, &a);
    if (!old_text.p || json_parse_lazily(&a, old_text, &before) < 0 ||
        json_parse_lazily(&a, text, &after) < 0)
        return STORE_UPDATE_ORDINARY;
    if (differs(before, after, "metadata.deletionTimestamp"))
        return STORE_UPDATE_ESSENTIAL;
    if (str_is(resource, "/coordination.k8s.io/leases/") && text.n <= SMALL_LEASE_BYTES)
        return STORE_UPDATE_LEASE;
    if (str_is(resource, "/core/pods/"))
        return json_path_str(before, "spec.nodeName").n && differs(before, after, "status")
                   ? STORE_UPDATE_ESSENTIAL
                   : STORE_UPDATE_ORDINARY;
    const bool endpoints = str_is(resource, "/core/endpoints/") ||
                           str_is(resource, "/discovery.k8s.io/endpointslices/") ||
                           str_is(resource, "/machine.keelson.dev/addressgroups/");
    return endpoints || differs(before, after, "status") || differs(before, after, "spec.replicas")
               ? STORE_UPDATE_WORKLOAD
               : STORE_UPDATE_ORDINARY;
}

bool store_key_limits_holder(struct str key)
{
    return str_starts(key, STR("/core/resourcequotas/"));
}
