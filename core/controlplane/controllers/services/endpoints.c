/*
 * Endpoints of each Service with a selector: the older form that some clients still read.
 * At most 1,000 addresses, as upstream. Source: kubernetes.io, "Endpoints".
 */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "controlplane/controllers/services/service_pods.h"
#include "controlplane/controllers/services/slices.h"
#include "controlplane/controllers/services/trigger_time.h"

#define OVER_CAPACITY "endpoints.kubernetes.io/over-capacity"
#define COMPONENT "endpoint-controller"

struct endpoints_unit {
    struct service_unit services;
    struct map abandoned; /* key of a deleted Service -> the uid of the Endpoints that it had */
};

struct addresses { /* the state of a selection */
    size_t count;     /* of members with a backend */
    int64_t verified; /* revision of the Endpoints that were found to say so; 0: none */
    struct port_sets ports;
    struct trigger_time trigger;
};

static struct json *address_of(struct arena *a, const struct json *service, const struct json *pod)
{
    struct json *e = json_new(a, JSON_OBJECT);
    if (service_names_pod(service, pod))
        json_set_str(a, e, "hostname", json_path_str(pod, "spec.hostname"));
    json_set_cstr(a, e, "ip", service_pod_address(pod, service_family(service, 0)));
    if (json_path_cstr(pod, "spec.nodeName")[0])
        json_set_str(a, e, "nodeName", json_path_str(pod, "spec.nodeName"));
    json_set(a, e, "targetRef", service_target_ref(a, pod));
    return e;
}

/* In Endpoints an unnamed port has no name at all. */
static void drop_empty_names(struct json *ports)
{
    for (struct json *p = json_first(ports); p; p = p->next)
        if (!json_path_cstr(p, "name")[0])
            json_remove(p, "name");
}

/* Subsets are told apart by their ports. known: the address of a port set -> its subset. */
static struct json *subset_of(struct arena *a, struct json *subsets, struct map *known,
                              const struct port_set *ports)
{
    const struct str key = str_make(&ports, sizeof(void *));
    struct json *s = map_get(known, key);
    if (s)
        return s;
    s = json_append(a, subsets, json_new(a, JSON_OBJECT));
    if (ports->count)
        drop_empty_names(json_set(a, s, "ports", ctl_tree(a, ports->text)));
    a->failed |= map_set(known, key, s, NULL) < 0;
    return s;
}

static void state_done(void *state)
{
    port_sets_done(&((struct addresses *)state)->ports);
}

static int read_pod(void *service, struct arena *a, struct selection_member *m, const struct json *pod)
{
    struct addresses *state = m->of->state;
    struct backend *now = NULL;
    bool always = json_path_bool(service, "spec.publishNotReadyAddresses", false);
    if (service_pod_address(pod, service_family(service, 0)) && (always || ctl_pod_active(pod))) {
        now = backend_new(address_of(a, service, pod), port_set_get(&state->ports, a, service, pod),
                          always || ctl_pod_ready(pod));
        if (!now)
            return -E_NOMEM;
    }
    if (now && !now->ports->count && json_count(json_path(service, "spec.ports"))) {
        backend_free(now);
        now = NULL;
    }
    if (!backend_same(m->kept, now))
        state->verified = 0;
    trigger_time_note(&state->trigger, m->kept, now, pod);
    state->count = state->count + (now != NULL) - (m->kept != NULL);
    backend_free(m->kept);
    m->kept = now;
    return 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp((*(struct selection_member *const *)a)->name, (*(struct selection_member *const *)b)->name);
}

/* Where not all fit, the ready ones come first. */
static struct json *subsets_of(struct arena *a, const struct selection *s)
{
    struct selection_member *chosen[SERVICE_ADDRESSES], *m;
    struct json *subsets = json_new(a, JSON_ARRAY);
    struct map known = {0};
    size_t count = 0;

    for (int ready = 1; ready >= 0; ready--)
        LIST_EACH(m, &s->members, link) {
            const struct backend *b = m->kept;
            if (count == SERVICE_ADDRESSES)
                break;
            if (b && b->ready == ready)
                chosen[count++] = m;
        }
    qsort(chosen, count, sizeof chosen[0], by_name);
    for (size_t i = 0; i < count; i++) {
        const struct backend *b = chosen[i]->kept;
        struct json *subset = subset_of(a, subsets, &known, b->ports);
        json_append(a, json_array_at(a, subset, b->ready ? "addresses" : "notReadyAddresses"), ctl_tree(a, b->address));
    }
    map_done(&known, NULL);
    return subsets;
}

/* True: the annotation changed. */
static bool note_capacity(struct arena *a, struct json *meta, bool over)
{
    bool noted = json_remove(json_get(meta, "annotations"), OVER_CAPACITY);
    if (over)
        json_set_cstr(a, json_object_at(a, meta, "annotations"), OVER_CAPACITY, "truncated");
    return noted != over;
}

static struct json *labels_of(struct arena *a, const struct json *service)
{
    struct json *labels = json_clone(a, json_path(service, "metadata.labels"));
    if (!labels)
        labels = json_new(a, JSON_OBJECT);
    json_set_cstr(a, labels, "endpoints.kubernetes.io/managed-by", "endpoint-controller");
    slices_label_headless(a, labels, service);
    return labels;
}

static void write_out(struct service_unit *u, struct arena *a, struct plan *p,
                      const struct json *service, const struct selection *s)
{
    struct addresses *state = s->state;
    bool over = state->count > SERVICE_ADDRESSES;
    const char *ns = json_path_cstr(service, "metadata.namespace");
    const char *name = json_path_cstr(service, "metadata.name");
    struct json *labels = labels_of(a, service);
    struct object *o = cache_get(u->out, ns, name);
    const int64_t trigger_ms = trigger_time_take(&state->trigger, service, !o);
    if (o ? o->resource_version == state->verified : !service_may_create(u, ns))
        return;
    struct json *tree = object_json(o, a), *subsets = subsets_of(a, s);

    if (tree) {
        struct json *meta = json_get(tree, "metadata"), *have = json_get(tree, "subsets");
        bool same = have ? json_equal(have, subsets) : json_count(subsets) == 0;
        if (!note_capacity(a, meta, over) && same && json_equal(json_get(meta, "labels"), labels)) {
            state->verified = o->resource_version;
            return;
        }
        json_set(a, tree, "subsets", subsets);
        json_set(a, meta, "labels", labels);
        trigger_time_annotate(a, tree, trigger_ms);
        char *path = ctl_object_path(a, NULL, "v1", "endpoints", tree, NULL);
        char *prefix = arena_printf(a, "Failed to update endpoint %s/%s", ns, name);
        if (a->failed)
            return;
        plan_update(p, path, tree, u->out);
        plan_event_failed(p, tree, "FailedToUpdateEndpoint", COMPONENT, prefix);
        return;
    }
    tree = json_new(a, JSON_OBJECT);
    struct json *meta = json_object_at(a, tree, "metadata");
    json_set_cstr(a, tree, "apiVersion", "v1");
    json_set_cstr(a, tree, "kind", "Endpoints");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, meta, "namespace", ns);
    note_capacity(a, meta, over);
    trigger_time_annotate(a, tree, trigger_ms);
    json_set(a, meta, "labels", labels);
    json_set(a, tree, "subsets", subsets);
    char *path = client_path(a, NULL, "v1", ns, "endpoints", NULL, NULL);
    char *prefix = arena_printf(a, "Failed to create endpoint for service %s/%s", ns, name);
    if (a->failed)
        return;
    plan_create(p, path, tree, u->out, PLAN_TOLERATE_EXISTS);
    plan_event_failed(p, tree, "FailedToCreateEndpoint", COMPONENT, prefix);
}

/* Endpoints have no owner: they go with their Service. A user's may be created before it. */
static void delete_leftover(struct endpoints_unit *u, struct plan *p, const char *key, const char *ns, const char *name)
{
    struct arena *a = plan_arena(p);
    struct object *o = cache_get(u->services.out, ns, name);
    char *path = client_path(a, NULL, "v1", ns, "endpoints", name, NULL);
    const struct json *labels = json_path(object_json(o, a), "metadata.labels");
    if (!o || o->deleting)
        mem_free(map_remove(&u->abandoned, str_of(key)));
    else if (path && (json_get(labels, "endpoints.kubernetes.io/managed-by") || cstr_eq(map_get(&u->abandoned, str_of(key)), o->uid)))
        plan_delete(p, path, o, NULL, u->services.out);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct service_unit *u = ctx;
    struct selection *s;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(u->services, ns, name);
    struct json *service = object_json(o, a);
    if (!service && o)
        return -E_NOMEM;
    if (service)
        mem_free(map_remove(&((struct endpoints_unit *)u)->abandoned, str_of(key)));
    else
        delete_leftover(ctx, p, key, ns, name);
    if (!service_selects(service)) {
        selection_close(&u->selecting, key);
        return 0;
    }
    rc = selection_open(&u->selecting, key, service, true, (uint64_t)o->resource_version, &s);
    if (rc == 0)
        rc = selection_refresh(s, p, read_pod, service);
    if (rc <= 0)
        return rc;
    write_out(u, a, p, service, s);
    return 0;
}

/* The API server's own Endpoints are kept, as its Service is created again. */
static void service_changed(void *unit, struct object *old, struct object *new)
{
    struct endpoints_unit *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct object *o = new ? NULL : cache_get(u->services.out, old->namespace, old->name);
    const char *key = o ? arena_printf(&a, "%s/%s", o->namespace, o->name) : NULL;
    void *replaced = NULL;
    if (!key || cstr_eq(key, "default/kubernetes"))
        return;
    char *uid = mem_strdup(o->uid);
    if (map_set(&u->abandoned, str_of(key), uid, &replaced) < 0)
        mem_free(uid);
    mem_free(replaced);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct endpoints_unit *)u)->abandoned, mem_free);
    selecting_done(u);
}

/* Our own write comes back here: it must not end the gathering. */
static void endpoints_changed(void *unit, struct object *old, struct object *new)
{
    selecting_enqueue(unit, new ? new : old);
}

int endpoints_start(struct ctl *c)
{
    struct service_unit *u;
    int rc = service_unit_start(c, sizeof(struct endpoints_unit), "endpoints", reconcile, &u);
    if (rc < 0)
        return rc;
    u->selecting.state_size = sizeof(struct addresses);
    u->selecting.state_done = state_done;
    u->selecting.gathers = true; /* each write has all addresses */
    u->selecting.unit.done = done;
    rc = ctl_unit_listen(&u->selecting.unit, "/api/v1/endpoints", endpoints_changed, &u->out);
    return rc < 0 ? rc : ctl_unit_listen(&u->selecting.unit, "/api/v1/services", service_changed, NULL);
}
