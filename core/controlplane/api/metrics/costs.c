/* Computes the cost allocation. See costs.h. */
#include "controlplane/api/metrics/costs.h"

#include <stdlib.h>

#include "kube/volume/storage.h"
#include "lib/codec/condition.h"

const char *const cost_part_names[COST_PARTS] = {
    [COST_CPU] = "cpu",         [COST_MEMORY] = "memory", [COST_GPU] = "gpu",
    [COST_STORAGE] = "storage", [COST_SHARED] = "shared", [COST_IDLE] = "idle",
    [COST_TOTAL] = "total"};

struct cost_volume {
    struct cost_volume *next;
    struct str name, ns;
    double bytes, cost;
    unsigned user_count;
    struct cost_user {
        struct cost_user *next;
        struct cost_row *row;
    } *users; /* those of them that the request selects, once for each view */
};

void *costs_add(struct costs *c, struct map *m, struct str key, size_t size_bytes)
{
    void *value = arena_zalloc(&c->object_scan.request->arena, size_bytes);
    if (value && key.p && map_set(m, key, value, NULL) == 0)
        return value;
    c->object_scan.failed = true;
    return NULL;
}

void costs_amounts(const struct json *list, double ret[COST_OF_NODES])
{
    ret[COST_CPU] = object_scan_number(json_get(list, "cpu"));
    ret[COST_MEMORY] = object_scan_number(json_get(list, "memory")) / COST_GIB;
    ret[COST_GPU] = 0;
    for (const struct json *m = json_first(list); m; m = m->next)
        if (str_ends(m->key, STR("/gpu")))
            ret[COST_GPU] += object_scan_number(m);
}

static void sample(struct costs *c, size_t family, double value)
{
    if (c->as_metrics)
        object_scan_sample(&c->object_scan, family, value);
}

struct cost_row *costs_row(struct costs *c, struct cost_view *view, struct str name)
{
    struct cost_row *row = map_get(&view->rows, name);
    if (!row && (row = costs_add(c, &view->rows, name, sizeof *row)))
        row->name = arena_str(&c->object_scan.request->arena, name);
    return row ? row : &view->shared;
}

static bool is_shared(const struct costs *c, const struct cost_view *view, struct str ns)
{
    for (const struct json *n = json_first(json_get(c->prices, "shared_namespaces")); n;
         n = n->next)
        if (str_eq(json_str(n), ns))
            return view->by != COST_BY_NODE && !c->pods.term_count;
    return false;
}

/* ---- what is paid for ---- */

static double configured(const struct costs *c, const char *key)
{
    return object_scan_number(json_get(c->prices, key));
}

bool costs_price_parse(struct str text, double *ret_price)
{
    char *end;
    double price = strtod(text.p, &end);
    if (!text.n || end != text.p + text.n || !(price >= 0 && price <= 1e12))
        return false;
    *ret_price = price;
    return true;
}

static bool annotated(struct object_scan *s, const struct json *object, size_t part,
                      double *ret_price)
{
    const char *key = arena_printf(&s->scratch, COST_ANNOTATION "%s", cost_part_names[part]);
    const struct json *text = key ? json_get(json_path(object, "metadata.annotations"), key) : NULL;
    if (!text || costs_price_parse(json_str(text), ret_price))
        return text != NULL;
    request_warn(s->request, "%s: annotation %s is ignored: it must be an hourly price, like 0.03",
                 json_path_cstr(object, "metadata.name"), key);
    return false;
}

static void take_node(struct object_scan *s, const struct json *node)
{
    struct costs *c = (struct costs *)s;
    const struct json *labels = json_path(node, "metadata.labels");
    struct str name = arena_str(&s->request->arena, json_path_str(node, "metadata.name"));
    struct cost_node *n = costs_add(c, &c->nodes, name, sizeof *n);
    double sum = 0, total;
    if (!n)
        return;
    *n = (struct cost_node){.next = c->first_node, .costs = c, .name = name};
    c->first_node = n;
    n->ready = c->observer ? c->observer->should_query(node) : condition_is_true(node, "Ready");
    costs_amounts(json_path(node, "status.capacity"), n->unused);
    for (size_t i = 0; i < COST_OF_NODES; i++) {
        if (!annotated(s, node, i, &n->price[i]))
            n->price[i] = configured(c, cost_part_names[i]);
        sum += n->price[i] * n->unused[i];
    }
    double scale = sum > 1e-12 && annotated(s, node, COST_TOTAL, &total) ? total / sum : 1;
    object_scan_label(s, STR("instance"), name);
    object_scan_label(s, STR("node"), name);
    object_scan_label(s, STR("instance_type"),
                      json_str(json_get(labels, "node.kubernetes.io/instance-type")));
    object_scan_label(s, STR("region"),
                      json_str(json_get(labels, "topology.kubernetes.io/region")));
    object_scan_label(s, STR("provider_id"), json_path_str(node, "spec.providerID"));
    for (size_t i = 0; i < COST_OF_NODES; i++) {
        n->price[i] *= scale;
        sample(c, COST_NODE_PRICE + i, n->price[i]);
    }
    sample(c, COST_NODE_TOTAL, sum * scale);
    sample(c, COST_NODE_GPUS, n->unused[COST_GPU]);
}

static struct str claim_key(struct object_scan *s, struct str ns, struct str name)
{
    return arena_join(&s->scratch, (struct str[]){ns, STR("/"), name}, 3);
}

static void take_volume(struct object_scan *s, const struct json *volume)
{
    struct costs *c = (struct costs *)s;
    bool bound = str_is(json_path_str(volume, "status.phase"), "Bound");
    const struct json *claim = bound ? json_path(volume, "spec.claimRef") : NULL;
    const struct json *class = object_scan_load(s, "/storage.k8s.io/storageclasses", STR(""),
                                                json_path_str(volume, "spec.storageClassName"));
    struct str ns = json_path_str(claim, "namespace");
    struct cost_volume *v =
        costs_add(c, &c->claims, claim_key(s, ns, json_path_str(claim, "name")), sizeof *v);
    double price;
    if (!v)
        return;
    if (!annotated(s, volume, COST_STORAGE, &price) && !annotated(s, class, COST_STORAGE, &price))
        price = configured(c, "storage");
    v->name = arena_str(&s->request->arena, json_path_str(volume, "metadata.name"));
    v->ns = arena_str(&s->request->arena, ns);
    v->bytes = object_scan_number(json_path(volume, "spec.capacity.storage"));
    v->cost = price * v->bytes / COST_GIB;
    v->next = c->first_volume;
    c->first_volume = v;
    object_scan_label(s, STR("persistentvolume"), v->name);
    object_scan_label(s, STR("volumename"), v->name);
    sample(c, COST_VOLUME_PRICE, price);
}

/* ---- who takes it ---- */

static const struct json *controller_of(const struct json *object)
{
    const struct json *o = json_first(json_path(object, "metadata.ownerReferences"));
    while (o && !json_path_bool(o, "controller", false))
        o = o->next;
    return o;
}

/* "shop:Deployment:web" */
struct str costs_workload_of(struct object_scan *s, const struct json *pod, struct str ns)
{
    const struct json *owner = controller_of(pod), *above = NULL;
    struct str kind = json_path_str(owner, "kind");
    const char *prefix = str_is(kind, "ReplicaSet") ? "/apps/replicasets"
                         : str_is(kind, "Job")      ? "/batch/jobs"
                                                    : NULL;
    if (prefix)
        above = controller_of(object_scan_load(s, prefix, ns, json_path_str(owner, "name")));
    if (above)
        owner = above;
    struct str parts[] = {ns, STR(":"), owner ? json_path_str(owner, "kind") : STR("Pod"), STR(":"),
                          json_path_str(owner ? owner : json_get(pod, "metadata"), "name")};
    return arena_join(&s->scratch, parts, sizeof parts / sizeof parts[0]);
}

static struct str label_of(struct costs *c, const struct json *pod, struct str ns)
{
    const struct json *value = json_get_str(json_path(pod, "metadata.labels"), c->label);
    if (!value) {
        const struct json *around =
            object_scan_load(&c->object_scan, "/core/namespaces", STR(""), ns);
        value = json_get_str(json_path(around, "metadata.labels"), c->label);
    }
    return json_str(value).n ? json_str(value) : STR("__unallocated__");
}

static struct cost_row *row_of(struct costs *c, struct cost_view *view, const struct json *pod,
                               struct str ns)
{
    if (is_shared(c, view, ns))
        return &view->shared;
    switch (view->by) {
    case COST_BY_WORKLOAD:
        return costs_row(c, view, costs_workload_of(&c->object_scan, pod, ns));
    case COST_BY_NODE:
        return costs_row(c, view, json_path_str(pod, "spec.nodeName"));
    case COST_BY_LABEL:
        return costs_row(c, view, label_of(c, pod, ns));
    default:
        return costs_row(c, view, ns);
    }
}

static void add_container(struct costs *c, const struct json *pod, const struct json *container,
                          double sum[COST_OF_NODES])
{
    const double *use = costs_usage_of(c, pod, container);
    size_t before = buf_len(&c->object_scan.labels);
    double amount[COST_OF_NODES];
    costs_amounts(json_path(container, "resources.requests"), amount);
    object_scan_label(&c->object_scan, STR("container"), json_path_str(container, "name"));
    for (size_t i = 0; i < COST_OF_NODES; i++) {
        if (use && use[i] > amount[i])
            amount[i] = use[i];
        sum[i] += amount[i];
        sample(c, COST_ALLOCATION + i, amount[i] * (i == COST_MEMORY ? COST_GIB : 1));
    }
    buf_truncate(&c->object_scan.labels, before);
}

/* A pod that is not selected still has its part of them. */
static void use_volumes(struct costs *c, const struct json *pod, struct str ns, bool selected)
{
    struct object_scan *s = &c->object_scan;
    size_t before = buf_len(&s->labels);
    for (const struct json *m = json_first(json_path(pod, "spec.volumes")); m; m = m->next) {
        struct str claim = storage_claim_name(&s->scratch, pod, m);
        struct cost_volume *v = claim.n ? map_get(&c->claims, claim_key(s, ns, claim)) : NULL;
        if (!v)
            continue;
        v->user_count++;
        if (!selected)
            continue;
        for (const struct cost_view *view = &c->view; view; view = view->next) {
            struct cost_user *user = arena_alloc(&s->request->arena, sizeof *user);
            if (!user)
                return;
            *user = (struct cost_user){v->users, view->pod_row};
            v->users = user;
        }
        object_scan_label(s, STR("persistentvolumeclaim"), claim);
        object_scan_label(s, STR("persistentvolume"), v->name);
        sample(c, COST_VOLUME_ALLOCATION, v->bytes);
        buf_truncate(&s->labels, before);
    }
}

static void take_pod(struct object_scan *s, const struct json *pod)
{
    struct costs *c = (struct costs *)s;
    struct cost_node *n = map_get(&c->nodes, json_path_str(pod, "spec.nodeName"));
    struct str ns = json_path_str(pod, "metadata.namespace"),
               phase = json_path_str(pod, "status.phase");
    double sum[COST_OF_NODES] = {0}, whole[COST_OF_NODES];
    if (!n || str_is(phase, "Succeeded") || str_is(phase, "Failed"))
        return;
    const bool selected = selector_matches(&c->pods, json_path(pod, "metadata.labels"));
    for (struct cost_view *view = &c->view; selected && view; view = view->next) {
        view->pod_row = row_of(c, view, pod, ns);
        view->pod_row->pods++;
    }
    object_scan_label(s, STR("namespace"), ns);
    object_scan_label(s, STR("pod"), json_path_str(pod, "metadata.name"));
    use_volumes(c, pod, ns, selected);
    if (!selected)
        return;
    object_scan_label(s, STR("instance"), n->name);
    object_scan_label(s, STR("node"), n->name);
    for (const struct json *k = json_first(json_path(pod, "spec.containers")); k; k = k->next)
        add_container(c, pod, k, sum);
    for (const struct json *k = json_first(json_path(pod, "spec.initContainers")); k; k = k->next)
        if (str_is(json_path_str(k, "restartPolicy"), "Always"))
            add_container(c, pod, k, sum);
    costs_amounts(json_path(pod, "spec.resources.requests"), whole);
    for (size_t i = 0; i < COST_OF_NODES; i++) {
        double amount = whole[i] > sum[i] ? whole[i] : sum[i];
        for (struct cost_view *view = &c->view; view; view = view->next)
            view->pod_row->of[i] += amount * n->price[i];
        n->unused[i] -= amount;
    }
    if (c->observer)
        c->observer->pod(c, n, pod);
}

/* ---- what is nobody's ---- */

static void charge_volume(struct costs *c, const struct cost_volume *v)
{
    for (const struct cost_user *u = v->users; u; u = u->next)
        u->row->of[COST_STORAGE] += v->cost / v->user_count;
    if (v->user_count || c->pods.term_count)
        return;
    for (struct cost_view *view = &c->view; view; view = view->next) {
        struct str name = view->by == COST_BY_NAMESPACE && v->ns.n ? v->ns : STR("__unmounted__");
        struct cost_row *row = is_shared(c, view, v->ns) ? &view->shared : costs_row(c, view, name);
        row->of[COST_STORAGE] += v->cost;
    }
}

static void charge_idle(struct costs *c, struct cost_view *view, const struct cost_node *n)
{
    struct cost_row *row = costs_row(c, view, view->by == COST_BY_NODE ? n->name : STR("__idle__"));
    for (size_t i = 0; i < COST_OF_NODES; i++)
        if (n->unused[i] > 0)
            row->of[COST_IDLE] += n->unused[i] * n->price[i];
}

static double own_cost(const struct cost_row *row)
{
    return row->of[COST_CPU] + row->of[COST_MEMORY] + row->of[COST_GPU] + row->of[COST_STORAGE];
}

/* In proportion to the rows' own costs; then their totals are known. */
static void charge_shared(struct costs *c, struct cost_view *view, double shared)
{
    struct map_iter it;
    struct str name;
    void *value;
    double all = 0;
    for (map_iter_init(&view->rows, &it); map_iter_next(&view->rows, &it, &name, &value);)
        all += own_cost(value);
    if (all <= 0 && shared > 0)
        costs_row(c, view, STR("__shared__"))->of[COST_SHARED] = shared;
    for (map_iter_init(&view->rows, &it); map_iter_next(&view->rows, &it, &name, &value);) {
        struct cost_row *row = value;
        if (all > 0)
            row->of[COST_SHARED] = shared * own_cost(row) / all;
        row->of[COST_TOTAL] = own_cost(row) + row->of[COST_SHARED] + row->of[COST_IDLE];
    }
}

/* ---- the steps, last first ---- */

static void settle(struct object_scan *s)
{
    struct costs *c = (struct costs *)s;
    for (const struct cost_volume *v = c->first_volume; v; v = v->next)
        charge_volume(c, v);
    for (struct cost_view *view = &c->view; view; view = view->next) {
        for (const struct cost_node *n = c->first_node; n && !c->pods.term_count; n = n->next)
            charge_idle(c, view, n);
        charge_shared(c, view,
                      c->pods.term_count ? 0 : own_cost(&view->shared) + configured(c, "overhead"));
    }
    object_scan_then(s, c->allocated);
}

static void count_pods(struct object_scan *s)
{
    object_scan_walk(s, "/core/pods", take_pod, settle);
}

void costs_allocate(struct object_scan *s)
{
    object_scan_walk(s, "/core/persistentvolumes", take_volume, count_pods);
}

void costs_measure(struct costs *c, object_scan_step_fn *then)
{
    c->measured = then;
    object_scan_walk(&c->object_scan, "/core/nodes", take_node, costs_usage_measure);
}

void costs_done(struct costs *c)
{
    costs_usage_cancel(c);
    map_done(&c->nodes, NULL);
    map_done(&c->claims, NULL);
    map_done(&c->use, NULL);
    for (struct cost_view *view = &c->view; view; view = view->next)
        map_done(&view->rows, NULL);
}
