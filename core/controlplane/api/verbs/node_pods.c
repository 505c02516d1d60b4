/* See node_pods.h. An index that has missed a pod because an allocation failed is rebuilt when next
 * asked.
 */
#include "controlplane/api/verbs/node_pods.h"

#include "controlplane/api/server.h"

enum { STEP_BYTES = 2 * 1024 * 1024 };

struct node_pods {
    const struct kind *kind;
    struct store_watch *watch;
    struct map nodes; /* name -> struct map, whose keys are those of its pods */
    bool incomplete;
};

static int node_field(const struct kind *pods)
{
    int at = 0;
    while (!cstr_eq(pods->fields[at].selector, "spec.nodeName"))
        at++;
    return at;
}

struct str node_pods_selected(const struct selection *s)
{
    bool pods =
        s->fields.count && cstr_eq(s->kind->resource, "pods") && cstr_eq(s->kind->group, "");
    for (uint32_t i = 0; pods && i < s->fields.count; i++)
        if (s->field_at[i] == node_field(s->kind) && s->fields.terms[i].equal)
            return s->fields.terms[i].value;
    return STR("");
}

int node_pods_facet(const void *ctx, struct store_value *pod, struct str *ret_node)
{
    const struct companion *c = companion_of(ctx, pod);
    if (!c)
        return -E_NOMEM;
    *ret_node = companion_field(c, (uint32_t)node_field(ctx));
    return 0;
}

static struct str node_of(struct node_pods *x, struct store_value *pod)
{
    struct str node = STR("");
    x->incomplete |= pod && node_pods_facet(x->kind, pod, &node) < 0;
    return node;
}

static void keys_free(void *keys)
{
    map_done(keys, NULL);
    mem_free(keys);
}

static bool add(void *ctx, struct store_value *pod)
{
    struct node_pods *x = ctx;
    struct str node = node_of(x, pod);
    if (!node.n)
        return true;
    struct map *keys = map_get(&x->nodes, node);
    if (!keys && (keys = mem_zalloc(sizeof *keys)) && map_set(&x->nodes, node, keys, NULL) < 0) {
        mem_free(keys);
        keys = NULL;
    }
    x->incomplete |= !keys || map_set(keys, store_value_key(pod), x, NULL) < 0;
    return !x->incomplete;
}

static void changed(void *ctx, const struct store_event *e)
{
    struct node_pods *x = ctx;
    struct str was = node_of(x, e->previous);
    if (str_eq(was, node_of(x, e->value)))
        return;
    struct map *keys = map_get(&x->nodes, was);
    if (keys && map_remove(keys, store_value_key(e->previous)) && keys->count == 0)
        keys_free(map_remove(&x->nodes, was));
    add(x, e->value);
}

void node_pods_free(struct api *api)
{
    struct node_pods *x = api->node_pods;
    if (!x)
        return;
    store_watch_free(x->watch);
    map_done(&x->nodes, keys_free);
    mem_free(x);
    api->node_pods = NULL;
}

static void build(struct api *api, const struct kind *kind, struct store_snapshot *snap)
{
    node_pods_free(api);
    struct node_pods *x = api->node_pods = mem_zalloc(sizeof *x);
    if (!x)
        return;
    x->kind = kind;
    store_snapshot_range(snap, STR("/core/pods/"), STR("/core/pods0"), add, x);
    if (store_watch_new(api->store, STR("/core/pods/"), store_snapshot_revision(snap), changed, x,
                        &x->watch) < 0)
        x->incomplete = true;
}

struct preparation {
    const struct kind *kind;
    int64_t left_bytes;
    struct store_value *next;
};

/* Most of the work of build is to make the companions. It makes those that are still missing. */
static bool prepare_one(void *ctx, struct store_value *pod)
{
    struct preparation *p = ctx;
    if (p->left_bytes <= 0)
        p->next = store_value_ref(pod);
    else
        companion_of(p->kind, pod);
    p->left_bytes -= (int64_t)store_value_quota_bytes(pod);
    return !p->next;
}

void node_pods_prepare(struct api *api, struct store_value **next)
{
    struct preparation p = {kind_find(schema_resource_find(STR(""), STR("v1"), STR("pods"))),
                            STEP_BYTES, NULL};
    struct store_snapshot *snap = NULL;
    if (!api->node_pods && store_snapshot_take(api->store, &snap) == 0) {
        store_snapshot_range(snap, *next ? store_value_key(*next) : STR("/core/pods/"),
                             STR("/core/pods0"), prepare_one, &p);
        if (!p.next)
            build(api, p.kind, snap);
        store_snapshot_release(snap);
    }
    store_value_unref(*next);
    *next = p.next;
}

void node_pods_narrow(struct api *api, const struct selection *s, size_t most,
                      struct store_snapshot **snap)
{
    static const struct map none;
    struct str node = node_pods_selected(s);
    struct store_snapshot *part;
    if (!node.n || store_snapshot_revision(*snap) != store_revision(api->store))
        return;
    struct store_snapshot *all; /* *snap may have only one namespace */
    if ((!api->node_pods || api->node_pods->incomplete) &&
        store_snapshot_take(api->store, &all) == 0) {
        build(api, s->kind, all);
        store_snapshot_release(all);
    }
    const struct node_pods *x = api->node_pods;
    if (!x || x->incomplete || !store_watch_live(x->watch))
        return;
    const struct map *keys = map_get(&x->nodes, node);
    if ((keys && most && keys->count > most) ||
        store_snapshot_part(*snap, keys ? keys : &none, &part) < 0)
        return;
    store_snapshot_release(*snap);
    *snap = part;
}
