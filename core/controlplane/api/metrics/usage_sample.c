/* See usage_sample.h. Steps: namespaces -> the cost allocation, which calls the observer -> rows.
 */
#include "controlplane/api/metrics/usage_sample.h"

#include "controlplane/api/metrics/costs.h"
#include "controlplane/api/server.h"
#include "controlplane/api/usage/record.h"
#include "kube/volume/storage.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

_Static_assert((int)COST_PARTS == (int)USAGE_COST_PARTS, "the parts are in the stored format");

enum { KEEP_S = 5 * 60 };

struct sampling {
    struct costs costs; /* its first view is by namespace */
    struct cost_view by_node;
    struct map namespaces; /* name -> struct namespace_entry */
    struct map reported;   /* "NODE/NAMESPACE/CLAIM" -> struct usage_volume */
    struct map listed;     /* "/NAMESPACE/CLAIM" of the volumes in the sample */
    struct map traffic;    /* "NODE/NAMESPACE/POD" -> struct traffic */
    struct usage_recent *recent;
    const struct usage_sample *previous;
    struct usage_sample *sample;
    bool complete;
    usage_sample_fn *done;
    void *ctx;
};

struct traffic {
    int64_t received_bytes, sent_bytes;
};

struct namespace_entry {
    struct str uid;
    struct usage_current *current;
};

bool usage_node_can_report(const struct json *node)
{
    return condition_is_true(node, "Ready") &&
           json_path_i64(node, "status.daemonEndpoints.kubeletEndpoint.Port", 0) > 0;
}

static struct usage_current *current_new(struct sampling *s, struct str key)
{
    struct usage_current *current = arena_zalloc(&s->sample->arena, sizeof *current);
    if (!current || !key.p || map_set(&s->sample->current, key, current, NULL) < 0) {
        s->costs.object_scan.failed = true;
        return NULL;
    }
    current->time_s = s->sample->time_s;
    current->of[USAGE_MEASURED] = 1;
    return current;
}

static void take_namespace(struct object_scan *scan, const struct json *object)
{
    struct sampling *s = (struct sampling *)scan;
    const struct str name = json_path_str(object, "metadata.name");
    struct namespace_entry *ns = costs_add(&s->costs, &s->namespaces, name, sizeof *ns);
    if (!ns)
        return;
    ns->uid = arena_str(&scan->request->arena, json_path_str(object, "metadata.uid"));
    ns->current = current_new(s, usage_key(&scan->scratch, USAGE_NAMESPACE, name, ns->uid));
}

static struct str report_key(struct sampling *s, struct str node, struct str ns, struct str name)
{
    const struct str parts[] = {node, STR("/"), ns, STR("/"), name};
    return arena_join(&s->costs.object_scan.scratch, parts, sizeof parts / sizeof parts[0]);
}

static int64_t amount(const struct json *object, const char *member)
{
    const int64_t value = json_path_i64(object, member, 0);
    return value > 0 ? value : 0;
}

static void take_machine(struct sampling *s, struct str name, const struct json *machine)
{
    const struct str key = usage_key(&s->costs.object_scan.scratch, USAGE_NODE, name, STR(""));
    struct usage_current *now = current_new(s, key);
    if (!now)
        return;
    now->of[USAGE_CPU_MILLICORES] = (double)amount(machine, "cpuNanocores") / 1e6;
    now->of[USAGE_MEMORY_BYTES] = (double)amount(machine, "memoryBytes");
    now->of[USAGE_DISK_BYTES] = (double)amount(machine, "diskBytes");
    now->disk_capacity_bytes = amount(machine, "diskCapacityBytes");
    now->cpu_ns = amount(machine, "cpuNanoseconds");
    now->up_ns = amount(machine, "uptimeNanoseconds");
    /* The kubelet's own rate covers only the last seconds, and would miss bursts. */
    const struct usage_current *before = s->previous ? map_get(&s->previous->current, key) : NULL;
    if (before && now->up_ns > before->up_ns && now->cpu_ns >= before->cpu_ns)
        now->of[USAGE_CPU_MILLICORES] =
            1000 * (double)(now->cpu_ns - before->cpu_ns) / (double)(now->up_ns - before->up_ns);
}

/* A kubelet of an earlier release reports only its pods. */
static void on_report(struct costs *c, const struct cost_node *n, const struct json *list)
{
    struct sampling *s = (struct sampling *)c;
    if (json_get(list, "machine"))
        take_machine(s, n->name, json_get(list, "machine"));
    for (const struct json *j = json_first(json_path(list, "machine.pods")); j; j = j->next) {
        const struct str key =
            report_key(s, n->name, json_path_str(j, "namespace"), json_path_str(j, "name"));
        struct traffic *t = costs_add(c, &s->traffic, key, sizeof *t);
        if (t)
            *t = (struct traffic){amount(j, "receivedBytes"), amount(j, "sentBytes")};
    }
    for (const struct json *j = json_first(json_get(list, "volumes")); j; j = j->next) {
        const struct str key =
            report_key(s, n->name, json_path_str(j, "namespace"), json_path_str(j, "name"));
        struct usage_volume *v = costs_add(c, &s->reported, key, sizeof *v);
        if (v)
            *v = (struct usage_volume){.time_s = s->sample->time_s,
                                       .used_bytes = amount(j, "usedBytes"),
                                       .capacity_bytes = amount(j, "capacityBytes"),
                                       .directory_bytes = json_path_i64(j, "directoryBytes", -1)};
    }
}

static void list_volume(struct sampling *s, struct str ns, struct str claim,
                        const struct usage_volume *values, struct usage_current *current)
{
    const struct str key = report_key(s, STR(""), ns, claim);
    if (map_has(&s->listed, key))
        return;
    struct usage_volume *v = arena_alloc(&s->sample->arena, sizeof *v);
    if (!v || !costs_add(&s->costs, &s->listed, key, 1))
        return;
    *v = *values;
    v->name = arena_str(&s->sample->arena, claim);
    v->next = current->volumes;
    current->volumes = v;
}

/* A node is believed only about the claims of its own pods. */
static void list_volumes(struct sampling *s, struct str node, const struct json *pod,
                         struct usage_current *current)
{
    const struct str ns = json_path_str(pod, "metadata.namespace");
    for (const struct json *j = json_first(json_path(pod, "spec.volumes")); j; j = j->next) {
        const struct str claim = storage_claim_name(&s->costs.object_scan.scratch, pod, j);
        const struct usage_volume *reported =
            claim.n ? map_get(&s->reported, report_key(s, node, ns, claim)) : NULL;
        if (reported)
            list_volume(s, ns, claim, reported, current);
    }
}

struct str usage_recent_key(struct arena *a, struct str namespace_uid, struct str subject)
{
    return arena_join(a, (struct str[]){namespace_uid, STR("/"), subject}, 3);
}

/* The key in the store of a "NAMESPACE:KIND:NAME"; empty for any other kind. */
static struct str workload_object(struct arena *a, struct str workload)
{
    static const char *const prefixes[][2] = {
        {"Deployment", "/apps/deployments/"}, {"StatefulSet", "/apps/statefulsets/"},
        {"DaemonSet", "/apps/daemonsets/"},   {"ReplicaSet", "/apps/replicasets/"},
        {"CronJob", "/batch/cronjobs/"},      {"Job", "/batch/jobs/"}};
    struct str ns, kind;
    if (!str_split(&workload, ':', &ns) || !str_split(&workload, ':', &kind))
        return STR("");
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (str_is(kind, prefixes[i][0]))
            return arena_join(a, (struct str[]){str_of(prefixes[i][1]), ns, STR("/"), workload}, 4);
    return STR("");
}

/* `use` has the pod's CPU and memory. The traffic of a hostNetwork pod is the whole node's. */
static void add_recent(struct sampling *s, const struct cost_node *n, const struct json *pod,
                       struct str namespace_uid, struct recent_pod use)
{
    static const char *const lists[] = {"status.containerStatuses", "status.initContainerStatuses"};
    struct object_scan *scan = &s->costs.object_scan;
    struct arena *a = &scan->scratch;
    const struct str ns = json_path_str(pod, "metadata.namespace");
    const struct str name = json_path_str(pod, "metadata.name");
    const struct traffic *traffic = map_get(&s->traffic, report_key(s, n->name, ns, name));
    use.namespace_key = usage_recent_key(a, namespace_uid, STR(""));
    const struct str workload = costs_workload_of(scan, pod, ns);
    use.workload_key = usage_recent_key(a, namespace_uid, workload);
    use.namespace_object = arena_join(a, (struct str[]){STR("/core/namespaces/"), ns}, 2);
    use.workload_object = workload_object(a, workload);
    use.key = usage_recent_key(a, namespace_uid,
                               arena_join(a, (struct str[]){ns, STR(":Pod:"), name}, 3));
    use.uid = json_path_str(pod, "metadata.uid");
    use.created_s = time_text_ms(json_path_str(pod, "metadata.creationTimestamp"), 0) / 1000;
    use.measured = n->measured;
    if (traffic && !json_path_bool(pod, "spec.hostNetwork", false)) {
        use.has_traffic = true;
        use.received_bytes = traffic->received_bytes;
        use.sent_bytes = traffic->sent_bytes;
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *k = json_first(json_path(pod, lists[i])); k; k = k->next)
            use.restarts += amount(k, "restartCount"); /* an int32 */
    scan->failed |= a->failed || usage_recent_add(s->recent, &use) < 0;
}

static void on_pod(struct costs *c, const struct cost_node *n, const struct json *pod)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    struct sampling *s = (struct sampling *)c;
    const struct namespace_entry *ns =
        map_get(&s->namespaces, json_path_str(pod, "metadata.namespace"));
    s->sample->pods++;
    if (!ns)
        return;
    double *of = ns->current->of;
    struct recent_pod own = {0};
    of[USAGE_PODS]++;
    ns->current->unmeasured_pods += !n->measured;
    of[USAGE_MEASURED] = of[USAGE_PODS] > (double)ns->current->unmeasured_pods;
    for (size_t i = 0; n->measured && i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *k = json_first(json_path(pod, lists[i])); k; k = k->next) {
            const double *use = costs_usage_of(c, pod, k);
            own.cpu_millicores += use ? use[COST_CPU] * 1000 : 0;
            own.memory_bytes += use ? use[COST_MEMORY] * COST_GIB : 0;
        }
    of[USAGE_CPU_MILLICORES] += own.cpu_millicores;
    of[USAGE_MEMORY_BYTES] += own.memory_bytes;
    add_recent(s, n, pod, ns->uid, own);
    list_volumes(s, n->name, pod, ns->current);
}

static bool is_recent(const struct sampling *s, int64_t time_s)
{
    return time_s <= s->sample->time_s && s->sample->time_s - time_s <= KEEP_S;
}

/* One missed response must not make current values disappear. History still gets the gap. */
static void keep_previous(struct sampling *s, struct str key, const struct usage_current *before)
{
    const struct str name = usage_key_name(key);
    const struct cost_node *node = map_get(&s->costs.nodes, name);
    struct usage_current *now = map_get(&s->sample->current, key);
    if ((now && !now->unmeasured_pods) || !is_recent(s, before->time_s) ||
        (key.p[0] == USAGE_NODE && !(node && node->ready)))
        return;
    if (!now || now->of[USAGE_MEASURED] < 1) {
        if (!(now = current_new(s, key)))
            return;
        *now = *before;
        now->volumes = NULL;
    }
    for (const struct usage_volume *v = before->volumes; v; v = v->next)
        if (is_recent(s, v->time_s))
            list_volume(s, name, v->name, v, now);
}

static void end(struct object_scan *scan)
{
    struct sampling *s = (struct sampling *)scan;
    const struct map none = {0}, *before = s->previous ? &s->previous->current : &none;
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(before, &it); map_iter_next(before, &it, &key, &value);)
        keep_previous(s, key, value);
    scan->failed |= s->sample->rows.failed || s->sample->arena.failed;
    s->complete = !scan->failed;
    if (s->complete)
        object_scan_end(scan);
}

/* Without any response this node is cut off, and its copy of the store may be out of date. */
static void on_measured(struct object_scan *scan)
{
    struct sampling *s = (struct sampling *)scan;
    for (const struct cost_node *n = s->costs.first_node; n; n = n->next) {
        s->sample->nodes++;
        s->sample->queried_nodes += n->ready;
        s->sample->measured_nodes += n->measured;
    }
    if (!s->sample->measured_nodes) {
        map_done(&s->sample->current, NULL);
        map_init(&s->sample->current);
    }
    usage_recent_begin(s->recent, api_now_us(scan->request->api) / 1000000);
    object_scan_then(scan, s->sample->measured_nodes ? costs_allocate : end);
}

static void add_costs(struct sampling *s, const struct cost_view *view, enum usage_scope scope,
                      struct usage_table *table)
{
    struct map_iter it;
    struct str name;
    void *value;
    for (map_iter_init(&view->rows, &it); map_iter_next(&view->rows, &it, &name, &value);) {
        const struct cost_row *row = value;
        const struct namespace_entry *ns = map_get(&s->namespaces, name);
        const struct str key =
            usage_key(&s->costs.object_scan.scratch, scope, name, ns ? ns->uid : STR(""));
        struct usage_current *current = map_get(&s->sample->current, key);
        double values[USAGE_VALUES] = {[USAGE_PODS] = (double)row->pods};
        memcpy(values + USAGE_COST, row->of, sizeof row->of);
        usage_table_add(table, key, values);
        if (current)
            current->of[USAGE_PODS] = values[USAGE_PODS];
    }
}

static bool is_stored(void *snapshot, struct str key)
{
    return store_snapshot_get(snapshot, key) != NULL;
}

static void write_rows(struct object_scan *scan)
{
    struct sampling *s = (struct sampling *)scan;
    const struct map *all = &s->sample->current;
    struct usage_table table;
    struct map_iter it;
    struct str key;
    void *value;
    usage_table_init(&table);
    add_costs(s, &s->by_node, USAGE_NODE, &table);
    add_costs(s, &s->costs.view, USAGE_NAMESPACE, &table);
    for (map_iter_init(all, &it); map_iter_next(all, &it, &key, &value);) {
        const struct usage_current *current = value;
        double values[USAGE_VALUES] = {0};
        usage_values_add(values, current->of, USAGE_PODS);
        usage_table_add(&table, key, values);
    }
    s->sample->excess_rows = usage_rows_write(&s->sample->rows, &table);
    usage_table_done(&table);
    usage_recent_end(s->recent, is_stored, scan->snapshot);
    object_scan_then(scan, end);
}

static void release(struct object_scan *scan)
{
    struct sampling *s = (struct sampling *)scan;
    costs_done(&s->costs);
    map_done(&s->namespaces, NULL);
    map_done(&s->reported, NULL);
    map_done(&s->listed, NULL);
    map_done(&s->traffic, NULL);
    if (!s->complete)
        usage_sample_free(s->sample);
    if (s->complete || scan->request->status) /* else it was cancelled */
        s->done(s->ctx, s->complete ? s->sample : NULL);
}

static void count(struct object_scan *scan)
{
    costs_measure((struct costs *)scan, on_measured);
}

struct api_request *usage_sample_take(struct api *api, const struct usage_sample *previous,
                                      struct usage_recent *recent, usage_sample_fn *done, void *ctx)
{
    static const struct cost_observer observer = {usage_node_can_report, on_report, on_pod};
    struct usage_sample *sample = mem_zalloc(sizeof *sample);
    struct api_request *r = sample ? request_new_internal(api) : NULL;
    struct sampling *s = r ? (struct sampling *)object_scan_new(r, sizeof *s) : NULL;
    if (r)
        request_leave(r);
    if (!s) {
        mem_free(sample);
        return NULL;
    }
    arena_init(&sample->arena, LIMIT_REQUEST_ARENA);
    buf_init(&sample->rows, USAGE_RECORD_MAX_BYTES);
    sample->time_s = api_now_us(api) / 1000000;
    s->sample = sample;
    s->previous = previous;
    s->recent = recent;
    s->done = done;
    s->ctx = ctx;
    s->by_node.by = COST_BY_NODE;
    s->costs.view.next = &s->by_node;
    s->costs.prices = api->prices;
    s->costs.observer = &observer;
    s->costs.allocated = write_rows;
    s->costs.object_scan.done = release;
    object_scan_walk(&s->costs.object_scan, "/core/namespaces", take_namespace, count);
    return r;
}

void usage_sample_free(struct usage_sample *sample)
{
    if (!sample)
        return;
    map_done(&sample->current, NULL);
    arena_done(&sample->arena);
    buf_done(&sample->rows);
    mem_free(sample);
}
