/*
 * ResourceQuotas: status.hard follows spec.hard, and status.used is counted anew when spec changes
 * and when something counted goes or shrinks (what comes or grows is charged by admission).
 *
 * Counting asks the API itself, not the caches: a list is at least as new as the quota that was
 * read before it, and the status is written only if the quota is still the same. Every charge
 * changes the quota, so a count that misses an object is never written. One count of a quota is
 * under way at a time. Nothing is listed whose cache is known to be new enough (quota_ledger.h).
 *
 * Source: kubernetes.io, "Resource Quotas".
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/controllers/objects/graph.h"
#include "controlplane/controllers/objects/quota_ledger.h"
#include "kube/quota/extended_claim.h"

enum {
    COUNTS_MOST = 16,
    LATER_MS = 50,
    COUNTED_A_MS = 20,
    CHUNK = 500
};

struct quota_unit {
    struct ctl_unit unit;
    struct cache *quotas;
    struct quota_caches caches;
    struct cache_listener *relists;
    struct map ledgers; /* key -> struct quota_ledger */
    struct graph_listener listener;
    struct list counts;
    unsigned count_count;
    int64_t pace_ms; /* how long to wait for more changes: longer when the last count was long */
};

struct count { /* of one quota: its resources are listed one after the other */
    struct list link;
    struct quota_unit *owner;
    struct client_call *call;
    struct arena arena;
    char *key;
    const char *ns;
    struct json *spec;
    int64_t revision; /* of the quota that it is for */
    const struct json *at; /* the id of the resource that is listed; the others follow */
    struct amounts hard, stated, used; /* stated: status.used */
    size_t objects;   /* looked at */
    const char *more; /* of the resource at `at`: where its list goes on; NULL: from its start */
    bool done, again; /* again: something changed meanwhile */
    int rc;
};

static void next_list(struct count *c);

static int64_t now_s(const struct quota_unit *q)
{
    return loop_realtime_ns(q->unit.client.loop) / 1000000000;
}

/* ---- counting ---- */

static void count_free(struct count *c)
{
    list_remove(&c->link);
    c->owner->count_count--;
    if (c->call)
        client_cancel(&c->owner->unit.client, c->call);
    arena_done(&c->arena);
    mem_free(c->key);
    mem_free(c);
}

static struct count *count_find(struct quota_unit *q, const char *key)
{
    struct count *c;
    LIST_EACH(c, &q->counts, link)
    if (cstr_eq(c->key, key))
        return c;
    return NULL;
}

static void count_end(struct count *c, int rc)
{
    c->owner->pace_ms = LATER_MS + (int64_t)c->objects / COUNTED_A_MS;
    c->rc = rc;
    c->done = true;
    controller_enqueue(c->owner->unit.controller, c->key);
}

static bool is_counted(const struct graph_type *r, const struct amounts *hard)
{
    for (size_t i = 0; i < hard->count; i++)
        if (quota_counts(r->group, r->plural, hard->at[i].name))
            return true;
    return false;
}

static int add_list(struct count *c, const struct graph_type *r, struct str body)
{
    struct arena a CLEANUP_ARENA;
    struct json *list;
    arena_init(&a, (size_t)256 * 1024 * 1024);
    int rc = json_parse(&a, body, &json_options_trusted, &list, NULL);
    if (rc < 0)
        return rc;
    const char *more = json_path_cstr(list, "metadata.continue");
    c->more = more[0] ? arena_strdup(&c->arena, more) : NULL;
    c->objects += json_count(json_get(list, "items"));
    if (!quota_needs_object(r->group, r->plural)) {
        quota_add_number(c->spec, &(struct quota_item){r->group, r->plural, NULL, 0}, json_count(json_get(list, "items")), &c->used);
        return 0;
    }
    for (const struct json *o = json_first(json_get(list, "items")); o; o = o->next) {
        struct quota_item item = {r->group, r->plural, o, now_s(c->owner)};
        struct amounts one;
        amounts_init(&one, &a);
        if (!quota_in_scope(c->spec, &item))
            continue;
        quota_cached_usage(&item, &c->owner->caches, &one);
        amounts_add(&c->used, &one);
    }
    return a.failed || c->arena.failed ? -E_NOMEM : 0;
}

/* An aggregated API server that is down must not hold up the rest of the quota. */
static void keep_stated(struct count *c, const struct graph_type *r, const char *why)
{
    struct str name = str_of(quota_count_name(&c->arena, r->group, r->plural));
    const struct amount *stated = amounts_get(&c->stated, name);
    log_warn("resource-quota %s: " STR_FMT " is not updated: %s", c->key, STR_ARG(name), why);
    if (stated)
        amounts_set(&c->used, name, &stated->quantity);
}

static void on_list(void *ctx, const struct client_reply *reply)
{
    struct count *c = ctx;
    const struct graph_resource *r = graph_get(c->owner->listener.graph, json_str(c->at));
    c->call = NULL;
    c->more = NULL;
    int rc = !r || reply->rc == -E_NOT_FOUND ? 0 /* no longer served: nothing is there */
             : reply->rc < 0                 ? reply->rc
                                             : add_list(c, &r->type, reply->body);
    if (rc < 0 && r->type.origin != GRAPH_AGGREGATED) {
        count_end(c, rc);
        return;
    }
    if (rc < 0)
        keep_stated(c, &r->type, reply->rc < 0 ? reply->message : err_text(rc));
    if (!c->more)
        c->at = c->at->next;
    next_list(c);
}

/* False: the resource must be listed. Another server's revisions cannot be compared with ours. */
static bool add_ledger(struct count *c, const struct graph_resource *r)
{
    struct quota_unit *q = c->owner;
    struct quota_ledger *l = map_get(&q->ledgers, str_of(c->key));
    return l && r->type.origin != GRAPH_AGGREGATED &&
           quota_ledger_add(l, &(struct quota_item){r->type.group, r->type.plural, NULL, now_s(q)}, r->cache, &c->stated, &c->used);
}

/* Without memory everything is listed. */
static void open_ledger(struct quota_unit *q, const char *key, const struct object *quota)
{
    struct quota_ledger *l = map_has(&q->ledgers, str_of(key)) ? NULL : quota_ledger_new(quota, &q->caches);
    if (l && map_set(&q->ledgers, str_of(key), l, NULL) < 0)
        quota_ledger_free(l);
}

static void next_list(struct count *c)
{
    const struct graph_resource *r = NULL;
    for (; c->at; c->at = c->at->next, c->more = NULL) {
        r = graph_get(c->owner->listener.graph, json_str(c->at));
        if (r && (c->more || !add_ledger(c, r)))
            break;
    }
    if (!c->at) {
        count_end(c, c->arena.failed ? -E_NOMEM : 0);
        return;
    }
    bool whole = quota_needs_object(r->type.group, r->type.plural);
    /* Metadata is some twenty times smaller. */
    char *path = graph_list_path(&c->arena, r, c->ns, whole ? CHUNK : 20 * CHUNK, c->more ? c->more : "");
    struct client_request q = {.method = "GET", .path = path, .accept = whole ? NULL : GRAPH_METADATA_LIST};
    int rc = path ? client_do(&c->owner->unit.client, &q, on_list, c, &c->call) : -E_NOMEM;
    if (rc < 0)
        count_end(c, rc);
}

static const struct json *counted_resources(struct count *c)
{
    struct json *ids = json_new(&c->arena, JSON_ARRAY);
    const struct graph_resource *r;
    LIST_EACH(r, &c->owner->listener.graph->resources, link)
        if (r->cache && r->type.namespaced && is_counted(&r->type, &c->hard))
            json_append(&c->arena, ids, json_new_cstr(&c->arena, r->id));
    return ids;
}

static int count_new(struct quota_unit *q, const char *key, const struct object *o)
{
    struct count *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    list_push_back(&q->counts, &c->link);
    q->count_count++;
    c->owner = q;
    c->key = mem_strdup(key);
    c->revision = o->resource_version;
    arena_init(&c->arena, LIMIT_RECONCILE_ARENA);
    struct json *tree = object_json(o, &c->arena);
    c->spec = json_get(tree, "spec");
    c->ns = arena_strdup(&c->arena, o->namespace);
    amounts_init(&c->hard, &c->arena);
    amounts_init(&c->used, &c->arena);
    amounts_read(&c->hard, json_get(c->spec, "hard"));
    amounts_init(&c->stated, &c->arena);
    amounts_read(&c->stated, json_path(tree, "status.used"));
    c->at = json_first(counted_resources(c));
    open_ledger(q, key, o);
    if (!c->key || c->arena.failed) {
        count_free(c);
        return -E_NOMEM;
    }
    next_list(c);
    return 0;
}

/* ---- the status ---- */

static bool is_served(const struct graph *g, struct str name)
{
    const struct graph_resource *r;
    LIST_EACH(r, &g->resources, link)
        if (r->cache && quota_counts(r->type.group, r->type.plural, name))
            return true;
    return false;
}

/* "count/PLURAL.GROUP" of an aggregated API server, which may not have been discovered yet. */
static bool is_aggregated(const struct graph *g, struct str name)
{
    struct str plural;
    return str_starts(name, STR("count/")) && str_split(&name, '.', &plural) && graph_group_is_aggregated(g, name);
}

/* What is bounded and counted by some resource, at least as 0. */
static struct amounts used_of(struct count *c, struct arena *a)
{
    const struct graph *g = c->owner->listener.graph;
    struct amounts used;
    amounts_init(&used, a);
    for (size_t i = 0; i < c->hard.count; i++) {
        struct str name = c->hard.at[i].name;
        const struct amount *have = amounts_get(&c->used, name);
        struct quantity none = quantity_from_i64(0, QUANTITY_DECIMAL_SI);
        if (have || is_served(g, name))
            amounts_set(&used, name, have ? &have->quantity : &none);
        else if (is_aggregated(g, name) && (have = amounts_get(&c->stated, name)))
            amounts_set(&used, name, &have->quantity);
    }
    return used;
}

static bool same(const struct amounts *a, const struct amounts *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (!str_eq(a->at[i].name, b->at[i].name) ||
            quantity_cmp(&a->at[i].quantity, &b->at[i].quantity) != 0)
            return false;
    return true;
}

static void write_status(struct quota_unit *q, struct count *c, struct arena *a, struct plan *p,
                         struct json *tree)
{
    struct amounts hard, used, now = used_of(c, a);
    const struct json *status = json_get(tree, "status");
    amounts_init(&hard, a);
    amounts_init(&used, a);
    amounts_read(&hard, json_get(status, "hard"));
    amounts_read(&used, json_get(status, "used"));
    bool bounds_same = json_get(status, "hard") && same(&hard, &c->hard);
    struct quota_ledger *l = map_get(&q->ledgers, str_of(c->key));
    struct amounts lacking = used_of(c, a), none = used_of(c, a);
    amounts_less(&lacking, &used);
    amounts_less(&none, &now);
    if (l && bounds_same && same(&lacking, &none))
        l->counted = true;
    if (bounds_same && json_get(status, "used") && same(&used, &now))
        return;
    struct json *fresh = json_new(a, JSON_OBJECT);
    json_set(a, fresh, "hard", amounts_write(&c->hard, a));
    json_set(a, fresh, "used", amounts_write(&now, a));
    json_set(a, tree, "status", fresh);
    char *path = ctl_object_path(a, NULL, "v1", "resourcequotas", tree, "status");
    if (path)
        plan_update(p, path, tree, q->quotas);
    /* Until the new bounds stand nothing is charged to them: what came since is counted now. */
    if (!bounds_same)
        plan_requeue(p, LATER_MS);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct quota_unit *q = ctx;
    struct count *c = count_find(q, key);
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(q->quotas, ns, name);
    if (c && !c->done) {
        c->again = true;
        return 0;
    }
    if (!o || !graph_synced(q->listener.graph)) {
        if (c)
            count_free(c);
        if (o)
            plan_requeue(p, LATER_MS * 4);
        return 0;
    }
    if (!c || c->rc < 0 || c->revision != o->resource_version) {
        rc = c ? c->rc : 0;
        if (c)
            count_free(c);
        if (rc < 0)
            return err_set(err, -rc, "counting: %s", err_text(rc));
        if (q->count_count < COUNTS_MOST)
            return count_new(q, key, o);
        plan_requeue(p, LATER_MS * 4);
        return 0;
    }
    struct json *tree = object_json(o, a);
    if (!tree)
        return -E_NOMEM;
    write_status(q, c, a, p, tree);
    if (c->again)
        plan_requeue(p, q->pace_ms);
    count_free(c);
    plan_requeue(p, QUOTA_RESYNC_S * 1000);
    return 0;
}

/* ---- what makes a quota be counted anew ---- */

static void quota_changed(void *unit, struct object *old, struct object *new)
{
    struct quota_unit *q = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    char key[LABELS_VALUE];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", (new ? new : old)->namespace, (new ? new : old)->name);
    const struct json *was = object_json(old, &a), *now = object_read(new, &a);
    struct quota_ledger *l = map_get(&q->ledgers, str_of(key));
    struct amounts before, after;
    amounts_init(&before, &a);
    amounts_init(&after, &a);
    amounts_read(&before, json_path(was, "status.used"));
    amounts_read(&after, json_path(now, "status.used"));
    /* Charges change what is used, and nothing else. */
    bool settled = was && now && !a.failed && json_equal(json_get(was, "spec"), json_get(now, "spec")) &&
                   json_equal(json_path(now, "spec.hard"), json_path(now, "status.hard"));
    if (l && settled && json_equal(json_path(was, "status.hard"), json_path(now, "status.hard")))
        quota_ledger_charge(l, &before, &after, new->resource_version);
    else
        quota_ledger_free(map_remove(&q->ledgers, str_of(key)));
    if (!settled)
        controller_enqueue(q->unit.controller, key);
}

/* A new list of the quotas may have skipped charges. */
static void drop_ledgers(void *unit)
{
    struct quota_unit *q = unit;
    map_done(&q->ledgers, quota_ledger_free);
    map_init(&q->ledgers);
}

struct replenish {
    struct quota_unit *unit;
    const char *group, *plural;
    const struct json *old, *new; /* NULL: all quotas that count it */
    struct arena *arena;
};

/* Does the quota count less, or more, of the object now? */
static bool differs(const struct replenish *w, const struct json *spec)
{
    struct quota_item old = {w->group, w->plural, w->old, now_s(w->unit)}, now = old;
    struct amounts was, is;
    now.object = w->new;
    if (quota_in_scope(spec, &old) != quota_in_scope(spec, &now) ||
        !str_eq(quota_claim_of_pod(w->old), quota_claim_of_pod(w->new)))
        return true;
    amounts_init(&was, w->arena);
    amounts_init(&is, w->arena);
    quota_usage(&old, &was);
    quota_usage(&now, &is);
    return !same(&was, &is);
}

static bool replenish_one(void *ctx, struct object *o)
{
    struct replenish *w = ctx;
    const struct json *spec = json_get(object_json(o, w->arena), "spec");
    struct amounts hard;
    amounts_init(&hard, w->arena);
    amounts_read(&hard, json_get(spec, "hard"));
    for (size_t i = 0; i < hard.count; i++) {
        if (!quota_counts(w->group, w->plural, hard.at[i].name))
            continue;
        char *key = arena_printf(w->arena, "%s/%s", o->namespace, o->name);
        if (key && (!w->old || differs(w, spec)))
            controller_enqueue_after(w->unit->unit.controller, key, w->unit->pace_ms);
        break;
    }
    return true;
}

static void replenish(struct quota_unit *q, const char *group, const char *plural,
                      struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    struct replenish w = {.unit = q, .group = group, .plural = plural, .arena = &a};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!old || !cache_index_count(q->quotas, "namespace", old->namespace))
        return;
    w.old = new ? object_json(old, &a) : NULL;
    w.new = object_read(new, &a);
    cache_index_each(q->quotas, "namespace", old->namespace, replenish_one, &w);
}

struct change {
    struct quota_unit *unit;
    const char *plural;
    const struct object *old, *new;
};

static bool tell_ledger(void *ctx, struct object *quota)
{
    const struct change *c = ctx;
    char key[LABELS_VALUE];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", quota->namespace, quota->name);
    struct quota_ledger *l = map_get(&c->unit->ledgers, str_of(key));
    if (l)
        quota_ledger_change(l, c->plural, c->old, c->new);
    return true;
}

/* Of all that is counted by number only that it goes matters, unless another server admits it. */
static void any_changed(void *ctx, struct graph_resource *resource, struct object *old, struct object *new)
{
    const struct graph_type *r = &resource->type;
    struct change c = {ctx, r->plural, old, new};
    if (!r->namespaced || !cache_count(c.unit->quotas))
        return;
    bool whole = quota_needs_object(r->group, r->plural);
    if (whole)
        cache_index_each(c.unit->quotas, "namespace", (new ? new : old)->namespace, tell_ledger, &c);
    if (old && (whole || !new))
        replenish(ctx, r->group, r->plural, old, new);
    else if (!old && (r->origin == GRAPH_AGGREGATED || /* or admission may have subtracted a pod that does not name it */
                      (cstr_eq(r->plural, "resourceclaims") && object_mentions(new, STR(QUOTA_EXTENDED_CLAIM)))))
        replenish(ctx, r->group, r->plural, new, NULL);
}

struct served {
    struct quota_unit *unit;
    struct str id;
};

static bool enqueue_if_counting(void *ctx, struct object *quota)
{
    const struct served *s = ctx;
    if (object_mentions(quota, s->id))
        controller_enqueue_object(s->unit->unit.controller, quota);
    return true;
}

/* Until a quota has counted a new resource, admission rejects its objects. */
static void resource_added(void *unit, struct graph_resource *r)
{
    cache_each(((struct quota_unit *)unit)->quotas, enqueue_if_counting, &(struct served){unit, str_of(r->id)});
}

static void resource_removing(void *unit, struct graph_resource *r, bool deleted)
{
    (void)deleted;
    resource_added(unit, r);
}

/* The claims of a class count as its extended resource. */
static void device_class_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str names[] = {json_path_str(object_json(old, &a), "spec.extendedResourceName"),
                                json_path_str(object_json(new, &a), "spec.extendedResourceName")};
    if (str_eq(names[0], names[1]))
        return;
    drop_ledgers(unit);
    for (size_t i = 0; i < 2; i++)
        if (names[i].n)
            cache_each(((struct quota_unit *)unit)->quotas, enqueue_if_counting, &(struct served){unit, names[i]});
}

/* ---- wiring ---- */

static void done(struct ctl_unit *u)
{
    struct quota_unit *q = (struct quota_unit *)u;
    while (!list_empty(&q->counts))
        count_free(LIST_FIRST(&q->counts, struct count, link));
    cache_unlisten(q->relists);
    drop_ledgers(q);
    graph_close(&q->listener);
}

int resource_quota_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct quota_unit), "resource-quota", reconcile, &u);
    if (rc < 0)
        return rc;
    struct quota_unit *q = (struct quota_unit *)u;
    list_init(&q->counts);
    q->pace_ms = LATER_MS;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/resourcequotas", quota_changed, &q->quotas);
    if (rc == 0)
        rc = cache_index_add(q->quotas, "namespace", cache_index_namespace);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/resource.k8s.io/v1/deviceclasses", device_class_changed, &q->caches.device_classes);
    if (rc == 0)
        rc = cache_set_get(c->caches, "/api/v1/pods", &q->caches.pods);
    if (rc == 0)
        rc = cache_listen(q->quotas, &(struct cache_handlers){.synced = drop_ledgers}, q, &q->relists);
    q->listener = (struct graph_listener){.ctx = q, .changed = any_changed, .added = resource_added, .removing = resource_removing};
    return rc < 0 ? rc : graph_open(c, &q->listener);
}
