/* The health of each container's devices, for its allocatedResourcesStatus. Source: KEP-4680. */
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/dra_health.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"

#define MEMBER "allocatedResourcesStatus"

/* A plugin may offer memory as thousands of devices, and the pod must stay small enough to store.
 */
enum { LISTED_MAX = 256 };

static void add_resource(struct arena *a, struct json *status, const char *name,
                         struct json *devices)
{
    if (!json_count(devices))
        return;
    struct json *r = json_append(a, json_array_at(a, status, MEMBER), json_new(a, JSON_OBJECT));
    json_set_cstr(a, r, "name", name);
    json_set(a, r, "resources", devices);
}

static struct json *add_device(struct arena *a, struct json *devices, const char *id,
                               const char *health)
{
    struct json *d = json_append(a, devices, json_new(a, JSON_OBJECT));
    json_set_cstr(a, d, "resourceID", id);
    json_set_cstr(a, d, "health", health);
    return d;
}

static struct json *plugin_devices(struct step *s, const struct json *record)
{
    const struct resource *r =
        map_get(&s->pod->node->plugins->resources, json_path_str(record, "resource"));
    const struct json *ids = json_get(record, "ids");
    struct json *devices = json_new(s->a, JSON_ARRAY);
    for (const struct json *id = json_first(ids); id && json_count(devices) < LISTED_MAX;
         id = id->next) {
        const struct device *d = resource_device(r, json_str(id));
        bool healthy = d && r->listed && d->healthy;
        if (!healthy || json_count(ids) <= LISTED_MAX)
            add_device(s->a, devices, json_cstr(id),
                       healthy ? "Healthy"
                       : d     ? "Unhealthy"
                               : "Unknown");
    }
    return devices;
}

static void add_claim_device(struct step *s, struct json *devices, const struct json *claim,
                             const struct json *device)
{
    char key[DEVICES_KEY];
    struct device_id id = device_of_result(device);
    id.driver = json_path_cstr(claim, "driver");
    const struct json *cdi = json_first(json_get(device, "cdi"));
    const char *name = cdi ? json_cstr(cdi) : device_key(id, key);
    const struct device_health *h = dra_health_of(s->pod->node->plugins, id);
    for (const struct json *d = json_first(devices); d; d = d->next)
        if (cstr_eq(json_path_cstr(d, "resourceID"), name))
            return;
    struct json *d = add_device(s->a, devices, name, h ? h->health : "Unknown");
    if (h && h->message[0])
        json_set_cstr(s->a, d, "message", h->message);
}

static struct json *claim_devices(struct step *s, const struct json *use)
{
    struct json *devices = json_new(s->a, JSON_ARRAY);
    for (const struct json *claim =
             json_first(checkpoint_of(s->pod->node->plugins, "claims", s->pod->uid));
         claim; claim = claim->next)
        for (const struct json *d = json_first(json_get(claim, "devices")); d; d = d->next)
            if (dra_used_by(use, claim, d))
                add_claim_device(s, devices, claim, d);
    return devices;
}

static void put_container(struct step *s, const struct json *spec, struct json *status)
{
    for (const struct json *record =
             json_first(checkpoint_of(s->pod->node->plugins, "devices", s->pod->uid));
         record; record = record->next)
        if (json_get(record, "edits") &&
            str_eq(json_path_str(record, "container"), json_path_str(status, "name")))
            add_resource(s->a, status, json_path_cstr(record, "resource"),
                         plugin_devices(s, record));
    for (const struct json *use = json_first(json_path(spec, "resources.claims")); use;
         use = use->next)
        add_resource(s->a, status, devices_status_name(s->a, use), claim_devices(s, use));
}

/* The three lists have the same order. A pod that is ending keeps its devices' last
 * health, which may be why it failed. */
void plugins_put_health(struct step *s, struct json *status)
{
    const struct json *spec = json_first(json_get(s->spec, "containers"));
    const struct json *stored = s->pod->state >= POD_STOPPING
                                    ? json_first(json_path(s->tree, "status.containerStatuses"))
                                    : NULL;
    for (struct json *c = json_first(json_get(status, "containerStatuses")); c && spec;
         c = c->next, spec = spec->next) {
        if (json_get(stored, MEMBER) &&
            str_eq(json_path_str(stored, "name"), json_path_str(c, "name")))
            json_set(s->a, c, MEMBER, json_clone(s->a, json_get(stored, MEMBER)));
        else
            put_container(s, spec, c);
        stored = stored ? stored->next : NULL;
    }
}
