/*
 * EndpointSlices of each Service with a selector: at most 100 endpoints a slice, one group of
 * slices for each set of resolved ports. Source: kubernetes.io, "EndpointSlices"; KEP-752.
 *
 * A pod stays in the slice that it was put in, so its change writes that slice alone. What each slice
 * should say is kept here, and it is written until the cache shows it so.
 */
#include "base/assert.h"
#include "base/limits.h"
#include "ctl/services/service_pods.h"
#include "ctl/services/slices.h"

enum { SLICE_ENDPOINTS = 100, SLICES_A_PASS = 32, NAME_SIZE = 254 };

struct slice {
    struct slice *next;
    struct list backends; /* all with the same ports, ordered by their text */
    size_t count;
    int64_t verified; /* revision of the object that was found to say so; 0: none */
    char name[NAME_SIZE];
};

struct layout { /* the state of a selection */
    bool begun;
    struct slice *slices;
    struct map found; /* name of a pod -> the slice that had it at the beginning */
};

struct pass {
    struct service_unit *unit;
    struct arena *arena;
    struct plan *plan;
    const struct object *object;
    const struct json *service;
    struct layout *layout;
    struct map wanted; /* names of slices */
};

static struct json *endpoint_of(struct arena *a, const struct json *service, const struct json *pod)
{
    struct json *e = json_new(a, JSON_OBJECT);
    struct json *addresses = json_array_at(a, e, "addresses"), *c = json_object_at(a, e, "conditions");
    bool leaving = !json_absent(json_path(pod, "metadata.deletionTimestamp"));
    bool serving = ctl_pod_ready(pod);
    bool always = json_path_bool(service, "spec.publishNotReadyAddresses", false);

    json_append(a, addresses, json_new_str(a, json_path_str(pod, "status.podIP")));
    json_set_bool(a, c, "ready", always || (serving && !leaving));
    json_set_bool(a, c, "serving", serving);
    json_set_bool(a, c, "terminating", leaving);
    if (service_names_pod(service, pod))
        json_set_str(a, e, "hostname", json_path_str(pod, "spec.hostname"));
    if (json_path_cstr(pod, "spec.nodeName")[0])
        json_set_str(a, e, "nodeName", json_path_str(pod, "spec.nodeName"));
    json_set(a, e, "targetRef", service_target_ref(a, pod));
    return e;
}

/* ---- which pod is in which slice ---- */

static struct slice *add_slice(struct layout *l, const char *name)
{
    struct slice *s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    list_init(&s->backends);
    str_copy(s->name, sizeof s->name, str_of(name));
    s->next = l->slices;
    l->slices = s;
    return s;
}

static void layout_done(void *state)
{
    struct layout *l = state;
    for (struct slice *s = l->slices, *next; s; s = next) {
        next = s->next;
        mem_free(s);
    }
    map_done(&l->found, NULL);
}

static bool is_ours(const struct pass *w, const struct object *slice)
{
    return !slice->deleting && cstr_eq(slice->controller_uid, w->object->uid);
}

static bool take_over(void *ctx, struct object *o)
{
    struct pass *w = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = is_ours(w, o) ? object_json(o, &a) : NULL;
    if (!cstr_eq(json_path_cstr(tree, "addressType"), "IPv4"))
        return true;
    struct slice *s = add_slice(w->layout, o->name);
    for (const struct json *e = json_first(json_get(tree, "endpoints")); e && s; e = e->next)
        if (map_set(&w->layout->found, json_path_str(e, "targetRef.name"), s, NULL) < 0)
            return false; /* the others are laid out anew */
    return true;
}

static const char *ports_of(const struct slice *s)
{
    return s->count ? LIST_OF(s->backends.next, struct backend, link)->ports : "[]";
}

static bool fits(const struct slice *s, const struct backend *b)
{
    return s && (!s->count || (s->count < SLICE_ENDPOINTS && cstr_eq(ports_of(s), b->ports)));
}

static int place(struct layout *l, struct backend *b, struct slice *s)
{
    if (!fits(s, b))
        s = l->slices;
    while (s && !fits(s, b))
        s = s->next;
    s = s ? s : add_slice(l, "");
    if (!s)
        return -E_NOMEM;
    struct list *before = s->backends.prev;
    while (before != &s->backends && strcmp(LIST_OF(before, struct backend, link)->address, b->address) > 0)
        before = before->prev;
    list_add_after(before, &b->link);
    b->slice = s;
    s->verified = 0;
    s->count++;
    ASSERT(s->count <= SLICE_ENDPOINTS);
    return 0;
}

static int read_pod(void *ctx, struct arena *a, struct selection_member *m, const struct json *pod)
{
    struct pass *w = ctx;
    struct backend *was = m->kept, *now = NULL;
    struct slice *home = was ? was->slice : map_get(&w->layout->found, str_of(m->name));
    if (service_pod_serves(pod)) {
        now = backend_new(endpoint_of(a, w->service, pod), service_ports(a, w->service, pod), ctl_pod_ready(pod));
        if (!now)
            return -E_NOMEM;
    }
    if (backend_same(was, now)) {
        mem_free(now);
        return 0;
    }
    if (was) {
        ASSERT(home->count > 0);
        list_remove(&was->link);
        home->count--;
        home->verified = 0;
        mem_free(was);
    }
    m->kept = now;
    return now ? place(w->layout, now, home) : 0;
}

/* One empty slice stays to say that there is nothing. */
static int drop_empty(struct layout *l)
{
    map_done(&l->found, NULL);
    for (struct slice **at = &l->slices; *at;) {
        struct slice *s = *at;
        if (s->count || !l->slices->next) {
            at = &s->next;
            continue;
        }
        *at = s->next;
        mem_free(s);
    }
    return l->slices || add_slice(l, "") ? 0 : -E_NOMEM;
}

/* ---- writing ---- */

/* False: nothing had to be looked at. */
static bool settle(struct pass *w, struct slice *s)
{
    struct arena *a = w->arena;
    const struct object *o = cache_get(w->unit->out, w->object->namespace, s->name);
    struct backend *b;
    if (o ? o->resource_version == s->verified : !service_may_create(w->unit, w->object->namespace))
        return false;
    while (!s->name[0] || (o && !is_ours(w, o))) {
        const char *name = ctl_random_name(w->unit->selecting.unit.ctl, a, w->object->name);
        if (!name)
            return true;
        str_copy(s->name, sizeof s->name, str_of(name));
        o = cache_get(w->unit->out, w->object->namespace, name);
        if (o || map_has(&w->wanted, str_of(name)))
            s->name[0] = 0;
    }
    struct json *tree = slice_new(a, SLICES_OF_PODS, "Service", w->service, s->name, "IPv4");
    struct json *endpoints = json_array_at(a, tree, "endpoints");
    json_set(a, tree, "ports", ctl_tree(a, ports_of(s)));
    LIST_EACH(b, &s->backends, link)
        json_append(a, endpoints, ctl_tree(a, b->address));
    if (!slice_write(w->plan, w->unit->out, tree) && o)
        s->verified = o->resource_version;
    return true;
}

static bool drop_unwanted(void *ctx, struct object *slice)
{
    struct pass *w = ctx;
    if (!map_has(&w->wanted, str_of(slice->name)) && (w->layout || is_ours(w, slice)))
        slice_delete(w->plan, w->unit->out, slice);
    return true;
}

/* Slices that were looked at go to the end, so that busy ones do not keep the others waiting. */
static void go_on_at(struct layout *l, struct slice *last_done)
{
    struct slice *end = last_done;
    while (end->next)
        end = end->next;
    end->next = l->slices;
    l->slices = last_done->next;
    last_done->next = NULL;
}

static int write_slices(struct pass *w, const char *key)
{
    struct slice *last_done = NULL;
    int rc = drop_empty(w->layout), left = SLICES_A_PASS;
    for (struct slice *s = w->layout->slices; s && rc == 0; s = s->next) {
        if (left && settle(w, s) && --left == 0)
            last_done = s;
        rc = map_set(&w->wanted, str_of(s->name), s, NULL);
    }
    if (last_done) {
        go_on_at(w->layout, last_done);
        plan_requeue(w->plan, 1);
    }
    plan_barrier(w->plan);
    cache_index_each(w->unit->out, SLICES_OF_PODS, key, drop_unwanted, w);
    map_done(&w->wanted, NULL);
    return rc;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pass w = {.unit = ctx, .arena = a, .plan = p};
    struct selection *s;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    w.object = cache_get(w.unit->services, ns, name);
    w.service = object_json(w.object, a);
    if (!service_selects(w.service) || w.object->deleting) {
        selection_close(&w.unit->selecting, key);
        if (w.service && !w.object->deleting) /* else they are the garbage collector's */
            cache_index_each(w.unit->out, SLICES_OF_PODS, key, drop_unwanted, &w);
        return 0;
    }
    rc = selection_open(&w.unit->selecting, key, w.service, true, (uint64_t)w.object->resource_version, &s);
    if (rc < 0)
        return rc;
    w.layout = s->state;
    if (!w.layout->begun)
        cache_index_each(w.unit->out, SLICES_OF_PODS, key, take_over, &w);
    w.layout->begun = true;
    rc = selection_refresh(s, p, read_pod, &w);
    return rc <= 0 ? rc : write_slices(&w, key);
}

int endpointslice_start(struct ctl *c)
{
    struct service_unit *u;
    int rc = service_unit_start(c, "endpointslice", reconcile, &u);
    if (rc < 0)
        return rc;
    u->selecting.state_size = sizeof(struct layout);
    u->selecting.state_done = layout_done;
    return slices_listen(&u->selecting.unit, SLICES_OF_PODS, &u->out);
}
