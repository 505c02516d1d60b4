/*
 * Maintains an AddressGroup for each selector and named port that NetworkPolicies use
 * (kube/machine_api/address_group.h). Keys are "namespace/name" of groups. Pods are scanned once,
 * when a group is created; after that only a changed pod is matched against the groups that may
 * select it.
 */
#include <stdlib.h>

#include "controlplane/controllers/ctl_int.h"
#include "kube/client/selector_index.h"
#include "kube/machine_api/address_group.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

#define GROUP "machine.keelson.dev"
enum { GATHER_MS = 20 };

struct group {
    struct selector_index *selector_index;
    struct selector_index_entry *places;
    struct arena arena;
    const char *key;
    struct address_group is;
    struct map members; /* uid of a pod -> its addresses, each terminated, then an empty one */
    bool incomplete;    /* memory ran out: it is rebuilt */
};

struct groups {
    struct ctl_unit unit;
    struct cache *policies, *pods, *namespaces, *stored;
    struct map by_key;
    struct map specs; /* key of a group that is still queued -> its spec as text */
    struct selector_index by_pod,
        by_namespace; /* each group is under labels of pods, or of namespaces */
};

static void group_free(void *value)
{
    struct group *g = value;
    if (!g)
        return;
    if (g->selector_index)
        selector_index_remove(g->selector_index, &g->places);
    map_done(&g->members, mem_free);
    arena_done(&g->arena);
    mem_free(g);
}

/* ---- which groups are wanted ---- */

static void want(struct arena *a, const struct json *policy, const struct json *spec,
                 struct json_index *all)
{
    const char *name = spec ? address_group_name(a, spec) : NULL;
    const char *key =
        name ? arena_printf(a, "%s/%s", json_path_cstr(policy, "metadata.namespace"), name) : NULL;
    if (key)
        json_index_set(all, a, str_of(key), json_clone(a, spec));
}

/* Key -> spec. Named ports of ingress are those of a node's own pods, and need no group. */
static struct json *wanted_by(struct arena *a, const struct json *policy)
{
    CLEANUP_JSON_INDEX struct json_index all = json_index_of(json_new(a, JSON_OBJECT));
    const struct json *rule, *j;
    for (rule = json_first(json_path(policy, "spec.ingress")); rule; rule = rule->next)
        for (j = json_first(json_get(rule, "from")); j; j = j->next)
            want(a, policy, address_group_of_peer(j), &all);
    for (rule = json_first(json_path(policy, "spec.egress")); rule; rule = rule->next) {
        for (j = json_first(json_get(rule, "to")); j; j = j->next)
            want(a, policy, address_group_of_peer(j), &all);
        for (j = json_first(json_get(rule, "ports")); j; j = j->next)
            want(a, policy, address_group_of_port(a, j), &all);
    }
    return all.object;
}

static void index_groups(const struct json *policy, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *j = json_first(wanted_by(&a, policy)); j; j = j->next)
        emit(arg, j->key.p);
}

static void enqueue(void *unit, const char *key)
{
    controller_enqueue(((struct ctl_unit *)unit)->controller, key);
}

static void policy_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (old)
        index_groups(object_read(old, &a), enqueue, unit);
    if (new)
        index_groups(object_read(new, &a), enqueue, unit);
}

/* ---- who is in them ---- */

struct candidate { /* read when the first group asks */
    struct arena arena;
    const struct object *object;
    bool gone;
    const struct json *pod, *namespace;
    struct named_ports ports;
};

static size_t member_bytes(const char *addresses)
{
    const char *end = addresses;
    while (end && *end)
        end += strlen(end) + 1;
    return addresses ? (size_t)(end - addresses) : 0;
}

static const struct json *addresses_of(struct groups *u, const struct group *g, struct candidate *c)
{
    const struct object *namespace = cache_get(u->namespaces, "", c->object->namespace);
    if (c->gone || !namespace)
        return NULL;
    if (!c->pod) {
        c->pod = object_read(c->object, &c->arena);
        c->ports = named_ports_of(&c->arena, c->pod);
    }
    if (!c->namespace && !g->is.namespace)
        c->namespace = object_read(namespace, &c->arena);
    struct json *found = json_new(&c->arena, JSON_ARRAY);
    address_group_add(&g->is, &c->arena, c->pod, &c->ports,
                      json_path(c->namespace, "metadata.labels"), found);
    return found;
}

/* True: the group is not what it was. */
static bool consider(struct groups *u, struct group *g, struct candidate *c)
{
    if (g->is.namespace && !cstr_eq(g->is.namespace, c->object->namespace))
        return false;
    struct buf now CLEANUP_BUF = {0};
    const struct str uid = str_of(c->object->uid);
    const char *before = map_get(&g->members, uid);
    size_t size;
    buf_init(&now, LIMIT_OBJECT_BYTES);
    for (const struct json *j = json_first(addresses_of(u, g, c)); j; j = j->next)
        buf_append(&now, j->string.p, j->string.n + 1);
    g->incomplete |= c->arena.failed || now.failed;
    if (str_eq(buf_str(&now), str_make(before ? before : "", member_bytes(before))))
        return g->incomplete;
    mem_free(map_remove(&g->members, uid));
    if (!buf_len(&now))
        return true;
    char *kept = buf_take(&now, &size);
    if (!kept || map_set(&g->members, uid, kept, NULL) < 0) {
        mem_free(kept);
        g->incomplete = true;
    }
    return true;
}

struct telling {
    struct groups *groups;
    struct candidate candidate;
};

static void update_group(void *ctx, void *group)
{
    struct telling *t = ctx;
    struct group *g = group;
    if (consider(t->groups, g, &t->candidate))
        controller_enqueue_after(t->groups->unit.controller, g->key, GATHER_MS);
}

static void update_candidates(struct telling *t, const struct selector_index *selector_index,
                              const struct object *labelled)
{
    if (!labelled || !selector_index->by_name.count)
        return;
    const struct json *labels =
        json_path(object_read(labelled, &t->candidate.arena), "metadata.labels");
    selector_index_candidates(selector_index, "", labels, update_group, t);
    if (labelled->namespace[0])
        selector_index_candidates(selector_index, labelled->namespace, labels, update_group, t);
}

/* before: the pod, or its namespace, as it was; or NULL. */
static void update_groups(struct groups *u, const struct object *pod, bool gone,
                          const struct object *before)
{
    struct telling t = {u, {.object = pod, .gone = gone}};
    if (!u->by_key.count)
        return;
    arena_init(&t.candidate.arena, LIMIT_RECONCILE_ARENA);
    update_candidates(&t, &u->by_pod, pod);
    update_candidates(&t, &u->by_namespace, cache_get(u->namespaces, "", pod->namespace));
    if (before)
        update_candidates(&t, before->namespace[0] ? &u->by_pod : &u->by_namespace, before);
    if (t.candidate.arena.failed) { /* any group may have missed it */
        struct map_iter it;
        void *g;
        for (map_iter_init(&u->by_key, &it); map_iter_next(&u->by_key, &it, NULL, &g);)
            update_group(&t, g);
    }
    arena_done(&t.candidate.arena);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    if (old && (!new || !cstr_eq(old->uid, new->uid)))
        update_groups(unit, old, true, NULL);
    if (new)
        update_groups(unit, new, false, old);
}

struct relabelling {
    struct groups *groups;
    const struct object *before;
};

static bool pod_of_namespace(void *ctx, struct object *pod)
{
    const struct relabelling *r = ctx;
    update_groups(r->groups, pod, false, r->before);
    return true;
}

static void namespace_changed(void *unit, struct object *old, struct object *new)
{
    struct groups *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *was = json_path(object_read(old, &a), "metadata.labels");
    if (u->by_key.count &&
        !(was && json_equal(was, json_path(object_read(new, &a), "metadata.labels"))))
        cache_index_each(u->pods, "namespace", (new ? new : old)->name, pod_of_namespace,
                         &(struct relabelling){u, old});
}

struct search {
    struct groups *groups;
    struct group *group;
};

static bool search_pod(void *ctx, struct object *pod)
{
    struct search *s = ctx;
    struct candidate c = {.object = pod};
    arena_init(&c.arena, LIMIT_RECONCILE_ARENA);
    consider(s->groups, s->group, &c);
    arena_done(&c.arena);
    return true;
}

static bool search_namespace(void *ctx, struct object *namespace)
{
    struct search *s = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (selector_matches(&s->group->is.namespaces,
                         json_path(object_read(namespace, &a), "metadata.labels")))
        labels_candidates(s->groups->pods, "label", namespace->name, &s->group->is.pods, search_pod,
                          s);
    s->group->incomplete |= a.failed;
    return true;
}

static int index_group(struct groups *u, struct group *g)
{
    size_t by_pod, by_namespace = SIZE_MAX;
    selector_index_rarest(&u->by_pod, "", &g->is.pods, &by_pod);
    if (!g->is.namespace)
        selector_index_rarest(&u->by_namespace, "", &g->is.namespaces, &by_namespace);
    g->selector_index = by_namespace < by_pod ? &u->by_namespace : &u->by_pod;
    return selector_index_add_selector(g->selector_index, g->is.namespace ? g->is.namespace : "",
                                       by_namespace < by_pod ? &g->is.namespaces : &g->is.pods, g,
                                       &g->places);
}

/* A policy is read once for all of its new groups. NULL: out of memory. */
static const struct json *spec_of(struct groups *u, struct arena *a, const char *key,
                                  const struct object *policy)
{
    const char *known = map_get(&u->specs, str_of(key));
    if (known)
        return ctl_tree(a, known);
    const struct json *all = wanted_by(a, object_json(policy, a));
    for (const struct json *j = json_first(all); j && !a->failed; j = j->next) {
        char *text = map_has(&u->by_key, j->key) || map_has(&u->specs, j->key) ? NULL : ctl_text(j);
        if (text && map_set(&u->specs, j->key, text, NULL) < 0)
            mem_free(text);
    }
    return a->failed ? NULL : json_get(all, key);
}

static struct group *group_new(struct groups *u, struct arena *a, const char *key,
                               const struct object *policy)
{
    const struct json *spec = spec_of(u, a, key, policy);
    struct group *g = spec ? mem_zalloc(sizeof *g) : NULL;
    struct search s = {u, g};
    if (!g)
        return NULL;
    arena_init(&g->arena, LIMIT_RECONCILE_ARENA);
    g->key = arena_strdup(&g->arena, key);
    int rc = address_group_init(&g->is, &g->arena, arena_strdup(&g->arena, policy->namespace),
                                json_clone(&g->arena, spec));
    if (rc < 0 || g->arena.failed || index_group(u, g) < 0 ||
        map_set(&u->by_key, str_of(key), g, NULL) < 0) {
        group_free(g);
        return NULL;
    }
    if (g->is.namespace)
        labels_candidates(u->pods, "label", g->is.namespace, &g->is.pods, search_pod, &s);
    else
        labels_candidates(u->namespaces, "label", "", &g->is.namespaces, search_namespace, &s);
    return g;
}

/* ---- their objects ---- */

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static struct json *sorted_addresses(struct arena *a, const struct group *g)
{
    const char **all = (const char **)arena_alloc(a, (g->members.count + 1) * sizeof *all);
    struct json *list = json_new(a, JSON_ARRAY);
    struct map_iter it;
    struct str uid;
    void *value;
    size_t count = 0;
    if (!all)
        return NULL;
    map_iter_init(&g->members, &it);
    while (map_iter_next(&g->members, &it, &uid, &value))
        all[count++] = value;
    qsort((void *)all, count, sizeof *all, by_text);
    for (size_t i = 0; i < count; i++)
        for (const char *text = all[i]; *text; text += strlen(text) + 1)
            json_append(a, list, json_new_cstr(a, text));
    return list;
}

static bool take_first(void *ctx, struct object *o)
{
    *(struct object **)ctx = o;
    return false;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct groups *u = ctx;
    struct object *policy = NULL;
    const char *namespace, *name;
    if (controller_key(a, key, &namespace, &name) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    const struct object *stored = cache_get(u->stored, namespace, name);
    const char *path =
        client_path(a, GROUP, "v1alpha1", namespace, "addressgroups", stored ? name : NULL, NULL);
    struct group *g = map_get(&u->by_key, str_of(key));
    cache_index_each(u->policies, "group", key, take_first, (void *)&policy);
    if (!policy || !g || g->incomplete) {
        group_free(map_remove(&u->by_key, str_of(key)));
        g = policy ? group_new(u, a, key, policy) : NULL;
        mem_free(map_remove(&u->specs, str_of(key)));
    }
    if (!path || (policy && (!g || g->incomplete)))
        return err_set(err, E_NOMEM, "out of memory");
    if (!policy) {
        if (stored &&
            json_get(json_path(object_json(stored, a), "metadata.labels"), ADDRESS_GROUPS_LABEL))
            plan_delete(p, path, stored, NULL, u->stored);
        return 0;
    }
    struct json *object = stored ? object_json(stored, a) : json_new(a, JSON_OBJECT);
    struct json *now = sorted_addresses(a, g), *before = json_array_at(a, object, "addresses");
    if (stored && !a->failed && json_equal(now, before))
        return 0;
    json_set_cstr(a, object, "apiVersion", GROUP "/v1alpha1");
    json_set_cstr(a, object, "kind", "AddressGroup");
    struct json *metadata = json_object_at(a, object, "metadata");
    json_set_cstr(a, metadata, "name", name);
    json_set_cstr(a, json_object_at(a, metadata, "labels"), ADDRESS_GROUPS_LABEL,
                  "address-group-controller");
    json_set(a, object, "spec", json_clone(a, g->is.spec));
    json_set(a, object, "addresses", now);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (stored)
        plan_update(p, path, object, u->stored);
    else
        plan_create(p, path, object, u->stored, PLAN_TOLERATE_NOTHING);
    return 0;
}

static void done(struct ctl_unit *unit)
{
    map_done(&((struct groups *)unit)->by_key, group_free);
    map_done(&((struct groups *)unit)->specs, mem_free);
}

int address_groups_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct groups), "address-group", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct groups *u = (struct groups *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, NETWORK_POLICIES_PATH, policy_changed, &u->policies);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/pods", pod_changed, &u->pods);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/namespaces", namespace_changed, &u->namespaces);
    if (rc == 0)
        rc = ctl_unit_listen(unit, ADDRESS_GROUPS_PATH, ctl_enqueue_self, &u->stored);
    if (rc == 0)
        rc = cache_index_add(u->pods, "namespace", cache_index_namespace);
    if (rc == 0)
        rc = cache_index_add(u->pods, "label", labels_index);
    if (rc == 0)
        rc = cache_index_add(u->namespaces, "label", labels_index);
    return rc < 0 ? rc : cache_index_add(u->policies, "group", index_groups);
}
