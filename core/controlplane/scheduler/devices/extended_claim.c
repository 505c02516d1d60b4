/* See extended_claim.h. */
#include "controlplane/scheduler/devices/extended_claim.h"

#include "kube/dra/devices.h"
#include "kube/quota/extended_claim.h"
#include "lib/codec/quantity.h"

struct container_request {
    const struct json *container;
    bool runs_alone;      /* an init container that is not a sidecar */
    struct json *request; /* its own for the current resource, unless it runs alone */
};

struct builder {
    struct arena *arena;
    struct container_request *containers; /* init containers first */
    size_t count;
    struct json *requests, *mappings;
    const struct json *class; /* its key is the current resource */
};

const char *extended_claim_name(struct arena *a, const struct json *pod)
{
    enum { PREFIX_MAX = 35 }; /* of 63 characters */
    const char *given = json_path_cstr(pod, "status.extendedResourceClaimStatus.resourceClaimName");
    const char *name = json_path_cstr(pod, "metadata.name");
    int n = (int)strnlen(name, PREFIX_MAX);
    n -= n && name[n - 1] == '.';
    return given[0] ? given
                    : arena_printf(a, "%.*s-extended-resources-%.8s", n, name,
                                   json_path_cstr(pod, "metadata.uid"));
}

static const struct json *resources_of(const struct builder *b, size_t i)
{
    return json_path(b->containers[i].container, "resources.requests");
}

static int64_t wanted_by(const struct builder *b, size_t i)
{
    return quantity_text_value(json_str(json_get_str(resources_of(b, i), b->class->key)));
}

static struct json *add_request(struct builder *b, size_t i, int64_t count)
{
    struct arena *a = b->arena;
    struct json *r = json_append(a, b->requests, json_new(a, JSON_OBJECT));
    struct json *exactly = json_object_at(a, r, "exactly");
    size_t position = 0;
    for (const struct json *m = json_first(resources_of(b, i)); m; m = m->next)
        position += str_cmp(m->key, b->class->key) < 0;
    json_set_cstr(a, r, "name", arena_printf(a, "container-%zu-request-%zu", i, position));
    json_set_str(a, exactly, "deviceClassName", json_str(b->class));
    json_set_cstr(a, exactly, "allocationMode", "ExactCount");
    json_set_i64(a, exactly, "count", count);
    return r;
}

static void add_mapping(struct builder *b, size_t i, const struct json *request)
{
    struct arena *a = b->arena;
    struct json *m = json_append(a, b->mappings, json_new(a, JSON_OBJECT));
    json_set_str(a, m, "containerName", json_path_str(b->containers[i].container, "name"));
    json_set_str(a, m, "resourceName", b->class->key);
    json_set_str(a, m, "requestName", json_path_str(request, "name"));
}

/* One request for what the init containers need beyond the devices of later containers, or NULL. */
static const struct json *add_init_request(struct builder *b)
{
    int64_t later = 0, max = 0;
    size_t largest = 0;
    for (size_t i = b->count; i-- > 0 && later <= DEVICES_OF_CLAIM;) {
        int64_t wanted = wanted_by(b, i);
        if (!b->containers[i].runs_alone) {
            later = wanted > DEVICES_OF_CLAIM ? wanted : later + wanted;
        } else if (wanted - later >= max) {
            max = wanted - later;
            largest = i;
        }
    }
    return max ? add_request(b, largest, max) : NULL;
}

/* It stops at a claim that is too large, which the allocator then reports. */
static void add_resource(struct builder *b)
{
    const struct json *for_init = add_init_request(b);
    size_t holders[DEVICES_OF_CLAIM + 1], holder_count = 0;
    for (size_t i = 0;
         i < b->count && json_count(b->requests) <= DEVICES_OF_CLAIM && !b->arena->failed; i++) {
        if (b->containers[i].runs_alone || wanted_by(b, i) <= 0)
            continue;
        b->containers[i].request = add_request(b, i, wanted_by(b, i));
        add_mapping(b, i, b->containers[i].request);
        holders[holder_count++] = i;
    }
    for (size_t i = 0; i < b->count; i++) {
        int64_t lacking = b->containers[i].runs_alone ? wanted_by(b, i) : 0;
        for (size_t k = 0; k < holder_count && lacking > 0; k++) {
            if (holders[k] < i)
                continue;
            add_mapping(b, i, b->containers[holders[k]].request);
            lacking -= wanted_by(b, holders[k]);
        }
        if (lacking > 0)
            add_mapping(b, i, for_init);
    }
}

static struct json *claim_new(struct arena *a, const struct json *pod, struct json *requests)
{
    struct json *claim = json_new(a, JSON_OBJECT), *metadata = json_object_at(a, claim, "metadata");
    struct json *owner =
        json_append(a, json_array_at(a, metadata, "ownerReferences"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, claim, "apiVersion", DEVICES_GROUP "/v1");
    json_set_cstr(a, claim, "kind", "ResourceClaim");
    json_set_cstr(a, metadata, "name", extended_claim_name(a, pod));
    json_set_str(a, metadata, "namespace", json_path_str(pod, "metadata.namespace"));
    json_set_cstr(a, json_object_at(a, metadata, "annotations"), QUOTA_EXTENDED_CLAIM, "true");
    json_append(a, json_array_at(a, metadata, "finalizers"), json_new_cstr(a, DEVICES_FINALIZER));
    json_set_cstr(a, owner, "apiVersion", "v1");
    json_set_cstr(a, owner, "kind", "Pod");
    json_set_str(a, owner, "name", json_path_str(pod, "metadata.name"));
    json_set_str(a, owner, "uid", json_path_str(pod, "metadata.uid"));
    json_set_bool(a, owner, "controller", true);
    json_set_path(a, claim, "spec.devices.requests", requests);
    return claim;
}

struct extended_claim extended_claim_new(struct arena *a, const struct json *pod,
                                         const struct json *classes)
{
    const struct json *lists[] = {json_path(pod, "spec.initContainers"),
                                  json_path(pod, "spec.containers")};
    size_t count = (size_t)json_count(lists[0]) + json_count(lists[1]);
    struct builder b = {.arena = a,
                        .containers = arena_alloc(a, (count + 1) * sizeof *b.containers),
                        .requests = json_new(a, JSON_ARRAY),
                        .mappings = json_new(a, JSON_ARRAY)};
    for (size_t i = 0; i < 2 && b.containers; i++)
        for (const struct json *c = json_first(lists[i]); c; c = c->next)
            b.containers[b.count++] = (struct container_request){
                c, i == 0 && !str_is(json_path_str(c, "restartPolicy"), "Always"), NULL};
    for (b.class = json_first(classes); b.class && json_count(b.requests) <= DEVICES_OF_CLAIM;
         b.class = b.class->next)
        add_resource(&b);
    if (!json_count(b.requests))
        return (struct extended_claim){0};
    struct extended_claim e = {claim_new(a, pod, b.requests), json_new(a, JSON_OBJECT)};
    json_set_str(a, e.pod_status, "resourceClaimName", json_path_str(e.claim, "metadata.name"));
    json_set(a, e.pod_status, "requestMappings", b.mappings);
    return e;
}
