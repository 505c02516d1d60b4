/* See pod_devices.h. */
#include "controlplane/api/kinds/devices/pod_devices.h"

#include "controlplane/api/kinds/devices/device.h"
#include "controlplane/api/kinds/unique.h"
#include "kube/dra/devices.h"
#include "lib/codec/names.h"

struct check {
    struct field_errors *errors;
    const struct json *pod;
    const char *lists[2]; /* the paths of the containers that a status can name; NULL if unused */
    /* "CONTAINER" and "CONTAINER RESOURCE" of the spec; filled on first use */
    struct unique names;
};

static struct str pair(struct arena *a, struct str first, struct str second)
{
    return arena_join(a, (struct str[]){first, STR(" "), second}, 3);
}

static void add_names(struct check *c, const char *path)
{
    struct arena *a = c->errors->arena;
    for (const struct json *container = json_first(json_path(c->pod, path)); container;
         container = container->next) {
        struct str name = json_path_str(container, "name");
        const struct json *r;
        unique_add(a, &c->names, name);
        for (r = json_first(json_path(container, "resources.requests")); r; r = r->next)
            unique_add(a, &c->names, pair(a, name, r->key));
        for (r = json_first(json_path(container, "resources.claims")); r; r = r->next)
            unique_add(a, &c->names, pair(a, name, str_of(devices_status_name(a, r))));
    }
}

static bool in_spec(struct check *c, struct str name)
{
    for (size_t i = 0, filled = c->names.map.count; !filled && i < 2 && c->lists[i]; i++)
        add_names(c, c->lists[i]);
    return map_has(&c->names.map, name);
}

static void check_extended_claim(struct check *c, const struct field *f, const struct json *status)
{
    struct field_errors *e = c->errors;
    struct unique seen CLEANUP_UNIQUE = {0};
    const struct json *m = json_first(json_get(status, "requestMappings"));
    struct str claim = json_path_str(status, "resourceClaimName");
    if (!m)
        field_required(e, FIELD(f, "requestMappings"), "at least one request mapping is required");
    for (int64_t i = 0; m; m = m->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "requestMappings"), i);
        struct str container = json_path_str(m, "containerName"),
                   resource = json_path_str(m, "resourceName");
        struct str request = json_path_str(m, "requestName"),
                   both = pair(e->arena, container, resource);
        if (!in_spec(c, container))
            field_invalid_str(e, FIELD(at, "containerName"), container,
                              "must match the name of an entry in spec.initContainers.name or "
                              "spec.containers.name");
        else if (!in_spec(c, both))
            field_invalid_str(
                e, FIELD(at, "resourceName"), resource,
                "must match the extended resource name of an entry in "
                "spec.initContainers.resources.requests or spec.containers.resources.requests");
        device_label_validate(e, FIELD(f, "requestName"), request);
        if (!unique_add(e->arena, &seen, pair(e->arena, both, request)))
            field_duplicate(e, FIELD(at, "requestName"), request);
    }
    if (claim.n)
        field_check_name(e, FIELD(f, "resourceClaimName"), claim, names_dns1123_subdomain);
    else
        field_required(e, FIELD(f, "resourceClaimName"), NULL);
}

static void check_devices(struct field_errors *e, const struct field *f, const struct json *list)
{
    static const char *const values[] = {"Healthy", "Unhealthy", "Unknown", NULL};
    struct unique seen CLEANUP_UNIQUE = {0};
    int64_t i = 0;
    for (const struct json *d = json_first(list); d; d = d->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        const struct json *message = json_get(d, "message");
        field_check_enum(e, FIELD(at, "health"), json_get(d, "health"), values);
        if (!json_absent(message) && !json_str(message).n)
            field_required(e, FIELD(at, "message"), "must be non-empty if specified");
        if (json_str(message).n > DEVICES_HEALTH_MESSAGE_BYTES)
            field_too_long(e, FIELD(at, "message"), DEVICES_HEALTH_MESSAGE_BYTES);
        if (!unique_add(e->arena, &seen, json_path_str(d, "resourceID")))
            field_duplicate(e, FIELD(at, "resourceID"), json_path_str(d, "resourceID"));
    }
}

static void check_health(struct check *c, const struct field *f, const struct json *status)
{
    struct str container = json_path_str(status, "name");
    const struct json *r = json_first(json_get(status, "allocatedResourcesStatus"));
    const bool known = r && in_spec(c, container);
    for (int64_t i = 0; r; r = r->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "allocatedResourcesStatus"), i);
        struct str name = json_path_str(r, "name");
        if (known && !in_spec(c, pair(c->errors->arena, container, name)))
            field_invalid_str(
                c->errors, FIELD(at, "name"), name,
                str_starts(name, STR("claim:"))
                    ? "must match one of the container's resource claims in a format "
                      "'claim:<claimName>/<request>' or 'claim:<claimName>' if request is empty"
                    : "must match one of the container's resource requests");
        check_devices(c->errors, FIELD(at, "resources"), json_get(r, "resources"));
    }
}

static void check_pod(struct field_errors *e, const struct json *pod)
{
    static const char *const lists[] = {"containerStatuses", "initContainerStatuses"};
    const struct json *status = json_get(pod, "status"),
                      *claim = json_get(status, "extendedResourceClaimStatus");
    const struct field *f = FIELD(NULL, "status");
    struct check c = {.errors = e, .pod = pod, .lists = {"spec.containers", "spec.initContainers"}};
    if (!json_absent(claim))
        check_extended_claim(&c, FIELD(f, "extendedResourceClaimStatus"), claim);
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        struct check own = {.errors = e, .pod = pod, .lists = {c.lists[k]}};
        int64_t i = 0;
        for (const struct json *s = json_first(json_get(status, lists[k])); s; s = s->next, i++)
            check_health(&own, FIELD_AT(FIELD(f, lists[k]), i), s);
        unique_done(&own.names);
    }
    unique_done(&c.names);
}

void pod_devices_validate(struct write *w)
{
    struct field_errors stored = {.arena = w->a};
    check_pod(&stored, w->old);
    if (!stored.count)
        check_pod(&w->errors, w->object);
}
