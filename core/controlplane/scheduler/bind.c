/* Reserve, prepare, bind. See bind.h. */
#include "controlplane/scheduler/bind.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"

struct binding {
    struct list link;
    struct binder *binder;
    struct arena arena;
    struct sched_cycle *cycle; /* NULL: no plugin takes part; else in cycle_arena */
    struct arena cycle_arena;
    struct sched_pod pod;      /* with a reference to its class */
    char *node;
    struct extender_call *call;
    size_t reserved; /* parts before this one have reserved */
    size_t preparing;
    bool prepared;
};

void binder_init(struct binder *b)
{
    list_init(&b->under_way);
}

static void give_back(struct binding *g)
{
    while (g->reserved) {
        struct sched_part *p = &g->cycle->parts[--g->reserved];
        if (!p->skipped && p->plugin->unreserve)
            p->plugin->unreserve(p, g->node);
    }
}

static void binding_free(struct binding *g)
{
    list_remove(&g->link);
    extender_cancel(g->call);
    sched_class_unref(g->binder->state, g->pod.class);
    arena_done(&g->cycle_arena);
    arena_done(&g->arena);
    mem_free(g);
}

void binder_done(struct binder *b)
{
    while (!list_empty(&b->under_way)) {
        struct binding *g = LIST_FIRST(&b->under_way, struct binding, link);
        give_back(g);
        binding_free(g);
    }
}

static void finish(struct binding *g, int rc, const char *message)
{
    struct binder *b = g->binder;
    if (rc < 0) {
        log_warn("pod %s/%s on %s: %s", g->pod.namespace, g->pod.name, g->node, message);
        give_back(g);
    }
    b->done(b->ctx, &g->pod, g->node, rc == 0 ? NULL : message ? message : err_text(rc), rc == SCHED_STILL_PENDING);
    binding_free(g);
}

static void on_bound(void *ctx, const struct client_reply *reply)
{
    finish(ctx, reply->rc, reply->message);
}

static int post(struct binding *g)
{
    struct arena a CLEANUP_ARENA;
    struct report_about about = {g->pod.namespace, g->pod.name, g->pod.uid};
    arena_init(&a, LIMIT_OBJECT_BYTES);
    struct json *o = json_new(&a, JSON_OBJECT), *meta = json_object_at(&a, o, "metadata");
    struct json *target = json_object_at(&a, o, "target");
    json_set_cstr(&a, o, "apiVersion", "v1");
    json_set_cstr(&a, o, "kind", "Binding");
    json_set_cstr(&a, meta, "name", g->pod.name);
    json_set_cstr(&a, meta, "namespace", g->pod.namespace);
    json_set_cstr(&a, meta, "uid", g->pod.uid);
    json_set_cstr(&a, target, "apiVersion", "v1");
    json_set_cstr(&a, target, "kind", "Node");
    json_set_cstr(&a, target, "name", g->node);
    char *path = report_pod_path(&a, &about, "binding");
    return a.failed ? -E_NOMEM : report_send(g->binder->reports, "POST", path, NULL, o, on_bound, g);
}

static void on_bound_by_extender(void *ctx, const struct json *answer, const char *failure)
{
    struct binding *g = ctx;
    g->call = NULL;
    finish(g, answer ? 0 : -E_UNAVAILABLE, failure);
}

static int delegate(struct binding *g, const struct json *extender)
{
    struct json *o = json_new(&g->arena, JSON_OBJECT);
    json_set_cstr(&g->arena, o, "PodName", g->pod.name);
    json_set_cstr(&g->arena, o, "PodNamespace", g->pod.namespace);
    json_set_cstr(&g->arena, o, "PodUID", g->pod.uid);
    json_set_cstr(&g->arena, o, "Node", g->node);
    if (!g->arena.failed)
        g->call = extender_call(g->binder->extenders, extender, "bindVerb", o, on_bound_by_extender, g);
    return g->call ? 0 : -E_NOMEM;
}

static void set_preparing(const struct binding *g, bool preparing)
{
    if (g->cycle)
        sched_state_set_preparing(g->binder->state, g->pod.uid, preparing, loop_now_ms(g->binder->reports->client->loop));
}

/* The next plugin that has something to prepare; after the last one the pod is bound. */
static void prepare(struct binding *g)
{
    struct sched_cycle *c = g->cycle;
    while (c && g->preparing < c->part_count) {
        struct sched_part *p = &c->parts[g->preparing++];
        if (!p->skipped && p->plugin->pre_bind) {
            p->plugin->pre_bind(p, g->node);
            return; /* sched_part_done goes on */
        }
    }
    g->prepared = true;
    set_preparing(g, false);
    const struct json *extender = extender_next(json_first(g->binder->extenders->list), "bindVerb", g->pod.class);
    int rc = extender ? delegate(g, extender) : post(g);
    if (rc < 0)
        finish(g, rc, err_text(rc));
}

void sched_part_done(struct sched_part *p, int rc, const char *message)
{
    struct binding *g = p->cycle->binding;
    ASSERT(g && g->preparing == (size_t)(p - p->cycle->parts) + 1);
    if (rc < 0)
        finish(g, rc, message);
    else
        prepare(g);
}

void sched_part_event(struct sched_part *p, const char *reason, const char *note)
{
    const struct binding *g = p->cycle->binding;
    const char *scheduler = json_path_cstr(g->pod.class->tree, "spec.schedulerName");
    report_event(g->binder->reports, &(struct report_event){{g->pod.namespace, g->pod.name, g->pod.uid}, NULL,
                                                            scheduler, "Normal", reason, "Scheduling", note});
}

static bool takes_part(const struct sched_part *p)
{
    return !p->skipped && (p->plugin->reserve || p->plugin->unreserve || p->plugin->pre_bind);
}

/* Refused: the reason is in the cycle's reasons. */
static int reserve(struct binding *g, const struct sched_node *node)
{
    struct sched_cycle *c = g->cycle;
    for (int rc = 0; c && g->reserved < c->part_count;) {
        struct sched_part *p = &c->parts[g->reserved++];
        if (!p->skipped && p->plugin->reserve)
            rc = p->plugin->reserve(p, node);
        if (rc < 0) {
            give_back(g);
            return rc;
        }
    }
    return 0;
}

int binder_bind(struct binder *b, struct sched_cycle *c, const struct sched_node *node)
{
    struct binding *g = mem_zalloc(sizeof *g);
    if (!g)
        return -E_NOMEM;
    bool plugins = false;
    for (size_t i = 0; i < c->part_count; i++)
        plugins |= takes_part(&c->parts[i]);
    arena_init(&g->arena, LIMIT_RECONCILE_ARENA);
    list_init(&g->link);
    g->binder = b;
    g->pod = (struct sched_pod){.namespace = arena_strdup(&g->arena, c->pod.namespace),
                                .name = arena_strdup(&g->arena, c->pod.name),
                                .uid = arena_strdup(&g->arena, c->pod.uid),
                                .class = sched_class_ref(c->pod.class)};
    g->node = arena_strdup(&g->arena, node->name);
    int rc = g->arena.failed ? -E_NOMEM : 0;
    if (rc == 0 && plugins) {
        c->binding = g;
        g->cycle = c;
        rc = reserve(g, node);
    }
    if (rc < 0) {
        binding_free(g);
        return rc;
    }
    if (g->cycle) {
        g->cycle_arena = *c->arena;
        arena_init(c->arena, g->cycle_arena.cap_bytes);
        c->arena = &g->cycle_arena;
        c->pod = g->pod;
    }
    c->reasons = NULL;
    list_push_back(&b->under_way, &g->link);
    set_preparing(g, true);
    prepare(g);
    return 0;
}

static struct binding *find_preparing(const struct binder *b, const char *uid)
{
    struct binding *g;
    LIST_EACH(g, &b->under_way, link)
        if (!g->prepared && cstr_eq(g->pod.uid, uid))
            return g;
    return NULL;
}

void binder_cancel(struct binder *b, const char *uid, const char *message)
{
    struct binding *g = find_preparing(b, uid);
    if (g)
        finish(g, -E_CONFLICT, message);
}
