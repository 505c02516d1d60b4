/*
 * Namespaces that are being deleted: everything in them is deleted, then the finalizer goes.
 *
 *   Terminating --5 s--> emptying --nothing left--> finalized
 *
 * The time before is upstream's: whoever deletes a namespace together with what is in it, as `kubectl delete
 * -f` of an install file does, still finds it there. Policies that guard pods go last, so that no pod runs
 * unguarded meanwhile (CVE-2024-7598): first pods and what makes them, then all the rest.
 * Source: kubernetes.io, "Namespaces"; namespace lifecycle conditions as upstream.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/limits.h"
#include "ctl/objects/graph.h"

enum { AGAIN_MS = 200, RECHECK_MS = 10 * 1000, DELETES_A_PASS = 500, SURVEYED_A_MS = 10,
       GRACE_S = 5, REMAINS_MOST = 64, REMAINS_BYTES = 16 * 1024 };

struct namespaces {
    struct ctl_unit unit;
    struct graph graph;
    struct cache *namespaces;
    int64_t pace_ms; /* how long changes are gathered: longer when much was left to survey */
};

struct remains { /* "pods. has 2 resource instances", by name */
    struct remain {
        const char *what; /* a resource, or a finalizer */
        size_t count;
    } at[REMAINS_MOST];
    size_t count;
};

struct sweep {
    struct namespaces *ctl;
    struct arena *arena;
    struct plan *plan;
    struct graph_resource *resource;
    size_t left, deleted;
    struct remains resources, finalizers; /* of what stays for a while */
};

static void note(struct arena *a, struct remains *r, const char *what)
{
    size_t i = 0;
    while (i < r->count && !cstr_eq(r->at[i].what, what))
        i++;
    if (i == REMAINS_MOST || !what)
        return;
    if (i == r->count) {
        what = arena_strdup(a, what);
        if (!what)
            return;
        r->at[r->count++] = (struct remain){what, 0};
    }
    r->at[i].count++;
}

static bool note_remaining(void *ctx, struct object *o)
{
    struct sweep *s = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    note(s->arena, &s->resources, arena_printf(&a, "%s.%s", s->resource->plural, s->resource->group));
    for (const struct json *f = json_first(json_path(object_json(o, &a), "metadata.finalizers")); f; f = f->next)
        note(s->arena, &s->finalizers, json_cstr(f));
    return true;
}

static bool delete_one(void *ctx, struct object *o)
{
    struct sweep *s = ctx;
    s->left++;
    if (o->deleting)
        return true;
    char *path = s->deleted < DELETES_A_PASS ? graph_path(s->arena, s->resource, o->namespace, o->name) : NULL;
    if (!path)
        return false;
    plan_delete(s->plan, path, o, NULL, s->resource->cache);
    s->deleted++;
    return true;
}

/* Makes or runs pods: must be gone before what protects them. */
static bool runs_pods(const struct graph_resource *r)
{
    return cstr_eq(r->plural, "pods") || cstr_eq(r->plural, "replicationcontrollers") ||
           cstr_eq(r->group, "apps") || cstr_eq(r->group, "batch");
}

static void sweep(struct sweep *s, const char *ns, bool pods, bool (*fn)(void *ctx, struct object *o))
{
    struct graph *g = &s->ctl->graph;
    for (size_t i = 0; i < g->count; i++) {
        s->resource = &g->at[i];
        if (s->resource->cache && s->resource->namespaced && runs_pods(s->resource) == pods)
            cache_index_each(s->resource->cache, "namespace", ns, fn, s);
    }
}

/* ---- conditions ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct remain *)a)->what, ((const struct remain *)b)->what);
}

static const char *describe(struct arena *a, struct remains *r, const char *head, const char *between)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, REMAINS_BYTES);
    qsort(r->at, r->count, sizeof r->at[0], by_name);
    buf_puts(&text, head);
    for (size_t i = 0; i < r->count; i++)
        buf_printf(&text, "%s%s %s %zu resource instances", i ? ", " : "", r->at[i].what, between, r->at[i].count);
    return arena_strdup(a, buf_cstr(&text));
}

static bool set_condition(struct sweep *s, struct json *list, const char *type, bool is, const char *reason,
                          const char *message)
{
    struct json *c = json_first(list);
    while (c && !cstr_eq(json_path_cstr(c, "type"), type))
        c = c->next;
    if (!c)
        json_set_cstr(s->arena, c = json_append(s->arena, list, json_new(s->arena, JSON_OBJECT)), "type", type);
    const char *status = is ? "True" : "False";
    bool moved = !cstr_eq(json_path_cstr(c, "status"), status);
    if (!message || (!moved && cstr_eq(json_path_cstr(c, "message"), message)))
        return false;
    json_set_cstr(s->arena, c, "status", status);
    if (moved)
        json_set_cstr(s->arena, c, "lastTransitionTime", plan_now_text(s->plan));
    json_set_cstr(s->arena, c, "reason", reason);
    json_set_cstr(s->arena, c, "message", message);
    return true;
}

static void tell(struct sweep *s, struct json *tree)
{
    struct arena *a = s->arena;
    struct json *list = json_array_at(a, json_object_at(a, tree, "status"), "conditions");
    const char *refusal = plan_failure(s->plan, "DELETE");
    bool things = s->resources.count, held = s->finalizers.count;
    bool news = set_condition(s, list, "NamespaceDeletionDiscoveryFailure", false, "ResourcesDiscovered",
                              "All resources successfully discovered");
    news |= set_condition(s, list, "NamespaceDeletionGroupVersionParsingFailure", false, "ParsedGroupVersions",
                          "All legacy kube types successfully parsed");
    news |= set_condition(s, list, "NamespaceDeletionContentFailure", refusal != NULL, refusal ? "ContentDeletionFailed" : "ContentDeleted",
                          refusal ? arena_printf(a, "Failed to delete all resource types: %s", refusal)
                                  : "All content successfully deleted, may be waiting on finalization");
    news |= set_condition(s, list, "NamespaceContentRemaining", things, things ? "SomeResourcesRemain" : "ContentRemoved",
                          things ? describe(a, &s->resources, "Some resources are remaining: ", "has")
                                 : "All content successfully removed");
    news |= set_condition(s, list, "NamespaceFinalizersRemaining", held, held ? "SomeFinalizersRemain" : "ContentHasNoFinalizers",
                          held ? describe(a, &s->finalizers, "Some content in the namespace has finalizers remaining: ", "in")
                               : "All content-preserving finalizers finished");
    char *path = ctl_object_path(a, NULL, "v1", "namespaces", tree, "status");
    if (news && path)
        plan_update(s->plan, path, tree, s->ctl->namespaces);
}

static void delete_events(struct arena *a, struct plan *p, const char *ns)
{
    char *path = client_path(a, NULL, "v1", ns, "events", NULL, NULL);
    if (path)
        plan_delete_collection(p, path);
}

static void finalize(struct arena *a, struct plan *p, struct namespaces *n, struct json *tree)
{
    char *path = ctl_object_path(a, NULL, "v1", "namespaces", tree, "finalize");
    struct json *keep = json_new(a, JSON_ARRAY);
    for (struct json *f = json_first(json_path(tree, "spec.finalizers")); f; f = f->next)
        if (!cstr_eq(json_cstr(f), "kubernetes"))
            json_append(a, keep, json_new_str(a, json_str(f)));
    json_set(a, json_object_at(a, tree, "spec"), "finalizers", keep);
    if (path)
        plan_update(p, path, tree, n->namespaces);
}

static bool has_our_finalizer(const struct json *tree)
{
    for (struct json *f = json_first(json_path(tree, "spec.finalizers")); f; f = f->next)
        if (cstr_eq(json_cstr(f), "kubernetes"))
            return true;
    return false;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct namespaces *n = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(n->namespaces, "", name);
    struct json *tree = object_json(o, a);
    if (!tree)
        return o ? -E_NOMEM : 0;
    if (!o->deleting || !has_our_finalizer(tree))
        return 0;
    int64_t wait = ctl_time(json_path(tree, "metadata.deletionTimestamp")) + GRACE_S - plan_now_s(p);
    if (wait > 0 || !graph_synced(&n->graph)) {
        plan_requeue(p, wait > 0 ? wait * 1000 : AGAIN_MS);
        return 0;
    }
    struct sweep s = {.ctl = n, .arena = a, .plan = p};
    sweep(&s, name, true, delete_one);
    bool pods = s.left > 0;
    if (!pods)
        sweep(&s, name, false, delete_one);
    if (s.left) /* a definition that goes takes its objects out of sight without a word */
        plan_requeue(p, s.deleted ? 1 : RECHECK_MS);
    if (s.left && (!s.deleted || plan_failure(p, "DELETE"))) { /* what goes at once is not worth telling */
        sweep(&s, name, pods, note_remaining);
        tell(&s, tree);
        n->pace_ms = (int64_t)s.left / SURVEYED_A_MS;
    }
    if (s.left)
        return 0;
    delete_events(a, p, name);
    plan_barrier(p);
    finalize(a, p, n, tree);
    return 0;
}

static void enqueue_paced(struct namespaces *n, const struct object *ns)
{
    char key[LABELS_VALUE];
    snprintf(key, sizeof key, "/%s", ns->name);
    controller_enqueue_after(n->unit.controller, key, n->pace_ms);
}

static void changed(void *ctx, struct graph_resource *r, struct object *old, struct object *new)
{
    struct namespaces *n = ctx;
    struct object *o = new ? new : old;
    struct object *ns = r->namespaced ? cache_get(n->namespaces, "", o->namespace) : NULL;
    if (ns && ns->deleting)
        enqueue_paced(n, ns);
}

static void namespace_changed(void *unit, struct object *old, struct object *new)
{
    (void)old;
    if (new && new->deleting)
        enqueue_paced(unit, new);
}

static void done(struct ctl_unit *u)
{
    graph_done(&((struct namespaces *)u)->graph);
}

int namespace_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct namespaces), "namespace", reconcile, &u);
    if (rc < 0)
        return rc;
    struct namespaces *n = (struct namespaces *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/namespaces", namespace_changed, &n->namespaces);
    return rc < 0 ? rc : graph_init(&n->graph, u, changed, n);
}
