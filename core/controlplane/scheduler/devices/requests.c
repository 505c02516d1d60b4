/* Parses a ResourceClaim's device requests, and builds its allocation result. See allocate.h. */
#include "controlplane/scheduler/devices/allocate.h"
#include "kube/cel/device.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

int device_option_read(const struct inventory *v, struct arena *a, const char *name,
                       struct device_request_option *o, struct err *err)
{
    const struct object *class = cache_get(v->classes, "", name);
    if (!class)
        return err_set(err, E_NOT_FOUND, "request %s: device class %s does not exist", o->name,
                       name);
    o->class = object_json(class, a);
    const struct json *lists[] = {json_path(o->class, "spec.selectors"),
                                  json_get(o->spec, "selectors")};
    size_t count = (size_t)json_count(lists[0]) + json_count(lists[1]);
    struct cel_program **to = o->selectors =
        arena_zalloc(a, (count + 1) * sizeof(struct cel_program *));
    int rc = a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
    for (size_t i = 0; i < 2; i++)
        for (const struct json *s = json_first(lists[i]); s && rc == 0; s = s->next)
            rc = cel_compile(a, &cel_device_env, json_path_str(s, "cel.expression"), NULL, to++,
                             NULL, err);
    return rc;
}

static int read_request(const struct inventory *v, struct arena *a, const struct json *request,
                        struct device_request *d, struct err *err)
{
    const struct json *sub = json_first(json_get(request, "firstAvailable"));
    d->name = json_path_cstr(request, "name");
    if (!sub)
        d->options[d->option_count++] =
            (struct device_request_option){.name = d->name, .spec = json_get(request, "exactly")};
    for (; sub && d->option_count < ALLOCATE_OPTIONS; sub = sub->next)
        d->options[d->option_count++] = (struct device_request_option){
            .name = arena_printf(a, "%s/%s", d->name, json_path_cstr(sub, "name")), .spec = sub};
    int rc = a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
    for (size_t i = 0; i < d->option_count && rc == 0; i++)
        rc = device_option_read(v, a, json_path_cstr(d->options[i].spec, "deviceClassName"),
                                &d->options[i], err);
    return rc;
}

int device_requests_read(const struct inventory *v, struct arena *a, const struct pod_claim *claims,
                         struct device_request **ret_first, struct err *err)
{
    struct device_request *first = NULL, **end = &first;
    for (const struct pod_claim *c = claims; c; c = c->next) {
        const struct json *r = json_first(json_path(c->tree, "spec.devices.requests"));
        for (; r && !devices_allocated(c->tree); r = r->next, end = &(*end)->next) {
            *end = arena_zalloc(a, sizeof **end);
            if (!*end)
                return err_set(err, E_NOMEM, "out of memory");
            (*end)->claim = c;
            int rc = read_request(v, a, r, *end, err);
            if (rc < 0)
                return rc;
        }
    }
    *ret_first = first;
    return 0;
}

bool device_request_is_named(const struct device_request *d, const struct json *by)
{
    const struct json *names = json_get(by, "requests");
    for (const struct json *n = json_first(names); n; n = n->next)
        if (cstr_eq(json_cstr(n), d->name) || cstr_eq(json_cstr(n), d->options[d->chosen].name))
            return true;
    return !json_count(names);
}

/* ---- the allocation ---- */

static struct json *append_to(struct arena *a, struct json *object, const char *list,
                              struct json *value)
{
    return json_append(a, json_array_at(a, object, list), value);
}

static struct json *add_config(struct arena *a, struct json *devices, const struct json *config,
                               const char *source)
{
    struct json *copy = append_to(a, devices, "config", json_clone(a, config));
    json_set_cstr(a, copy, "source", source);
    return copy;
}

static void copy_list(struct arena *a, struct json *to, const struct json *from, const char *key)
{
    if (json_count(json_get(from, key)))
        json_set(a, to, key, json_clone(a, json_get(from, key)));
}

static void add_result(struct arena *a, struct json *devices, const struct assignment *p,
                       bool first_of_demand)
{
    const struct device_request_option *o = &p->device_request->options[p->device_request->chosen];
    struct json *r = append_to(a, devices, "results", json_new(a, JSON_OBJECT));
    json_set_cstr(a, r, "request", o->name);
    json_set_cstr(a, r, "driver", p->candidate->id.driver);
    json_set_cstr(a, r, "pool", p->candidate->id.pool);
    json_set_cstr(a, r, "device", p->candidate->id.device);
    if (json_path_bool(o->spec, "adminAccess", false))
        json_set_bool(a, r, "adminAccess", true);
    copy_list(a, r, o->spec, "tolerations");
    copy_list(a, r, p->candidate->device, "bindingConditions");
    copy_list(a, r, p->candidate->device, "bindingFailureConditions");
    if (p->candidate->shareable) {
        char share[37];
        crypto_uuid(share);
        json_set_cstr(a, r, "shareID", share);
    }
    if (p->capacity)
        json_set(a, r, "consumedCapacity", consumption_json(a, p->capacity));
    for (const struct json *c = json_first(json_path(o->class, "spec.config"));
         c && first_of_demand; c = c->next)
        append_to(a, add_config(a, devices, c, "FromClass"), "requests", json_new_cstr(a, o->name));
}

/* A slice's selector has one term, so all devices are reached where all requirements hold. */
static void narrow(struct arena *a, struct json *term, const struct candidate *o)
{
    const struct json *own = json_first(json_path(o->reach, "nodeSelector.nodeSelectorTerms"));
    for (const struct json *list = json_first(own); list; list = list->next)
        for (const struct json *r = json_first(list); r; r = r->next) {
            const struct json *have = json_first(json_get_str(term, list->key));
            while (have && !json_equal(have, r))
                have = have->next;
            if (!have)
                append_to(a, term, list->key.p, json_clone(a, r));
        }
}

static struct json *term_of_node(struct arena *a, const char *node)
{
    struct json *term = json_new(a, JSON_OBJECT),
                *r = append_to(a, term, "matchFields", json_new(a, JSON_OBJECT));
    json_set_cstr(a, r, "key", "metadata.name");
    json_set_cstr(a, r, "operator", "In");
    append_to(a, r, "values", json_new_cstr(a, node));
    return term;
}

struct json *allocation_new(struct arena *a, const struct pod_claim *claim,
                            const struct assignments *assignments, const char *node, int64_t now_us)
{
    struct json *allocation = json_new(a, JSON_OBJECT), *term = json_new(a, JSON_OBJECT);
    struct json *devices = json_object_at(a, allocation, "devices");
    const struct assignment *end = assignments->at + assignments->count;
    bool local = false;
    char now[TIME_TEXT];
    time_format(now_us, now);
    json_set_cstr(a, allocation, "allocationTimestamp", now);
    for (const struct assignment *p = assignments->at; p < end; p++) {
        if (p->device_request->claim != claim)
            continue;
        add_result(a, devices, p,
                   p == assignments->at || p[-1].device_request != p->device_request);
        narrow(a, term, p->candidate);
        local |= json_path_str(p->candidate->reach, "nodeName").n ||
                 json_path_bool(p->candidate->device, "bindsToNode", false);
    }
    for (const struct json *c = json_first(json_path(claim->tree, "spec.devices.config")); c;
         c = c->next) {
        const struct assignment *p = assignments->at;
        while (p < end && !(p->device_request->claim == claim &&
                            device_request_is_named(p->device_request, c)))
            p++;
        if (p < end || !json_count(json_get(c, "requests")))
            add_config(a, devices, c, "FromClaim");
    }
    if (local || json_count(term))
        append_to(a, json_object_at(a, allocation, "nodeSelector"), "nodeSelectorTerms",
                  local ? term_of_node(a, node) : term);
    return allocation;
}
