/* See summary_metrics.h. */
#include "controlplane/frontend/summary_metrics.h"

#include "lib/base/map.h"
#include "lib/codec/selector.h"
#include "lib/net/url.h"

#define API_VERSION "metrics.k8s.io/v1beta1"
#define WINDOW      "10s" /* a kubelet's default sampling interval; the summary does not tell it */

static bool is_measured(const struct json *stats)
{
    return json_path_i64(stats, "cpu.usageNanoCores", -1) >= 0 &&
           json_path_i64(stats, "memory.workingSetBytes", -1) >= 0;
}

static void put_usage(struct arena *a, struct json *o, const struct json *stats)
{
    const long long cpu = json_path_i64(stats, "cpu.usageNanoCores", 0),
                    memory = json_path_i64(stats, "memory.workingSetBytes", 0);
    struct json *usage = json_object_at(a, o, "usage");
    json_set_cstr(a, usage, "cpu", arena_printf(a, "%lldn", cpu));
    json_set_cstr(a, usage, "memory", arena_printf(a, "%lldKi", memory / 1024));
}

static struct json *add_item(struct arena *a, struct json *list, const char *kind, struct str name,
                             const struct json *stats)
{
    struct json *o = json_append(a, json_get(list, "items"), json_new(a, JSON_OBJECT));
    const struct str time = json_path_str(stats, "cpu.time");
    json_set_cstr(a, o, "kind", kind);
    json_set_cstr(a, o, "apiVersion", API_VERSION);
    json_set_str(a, json_object_at(a, o, "metadata"), "name", name);
    json_set_str(a, json_object_at(a, o, "metadata"), "creationTimestamp", time);
    json_set_str(a, o, "timestamp", time);
    json_set_cstr(a, o, "window", WINDOW);
    return o;
}

/* A sum without one of its containers would mislead an autoscaler. */
static void add_pod(struct arena *a, struct json *list, const struct json *pod,
                    const struct json *stats)
{
    const struct json *first = json_first(json_get(stats, "containers")), *c = first;
    while (c && is_measured(c))
        c = c->next;
    if (c || !first)
        return;
    const struct json *labels = json_path(pod, "metadata.labels");
    struct json *item = add_item(a, list, "PodMetrics", json_path_str(pod, "metadata.name"), first);
    struct json *meta = json_get(item, "metadata");
    json_set_str(a, meta, "namespace", json_path_str(pod, "metadata.namespace"));
    if (labels)
        json_set(a, meta, "labels", json_clone(a, labels));
    for (c = first; c; c = c->next) {
        struct json *o =
            json_append(a, json_array_at(a, item, "containers"), json_new(a, JSON_OBJECT));
        json_set_str(a, o, "name", json_path_str(c, "name"));
        put_usage(a, o, c);
    }
}

static int add_pods(struct arena *a, struct json *list, const struct summary_source *from,
                    const struct url_query *q)
{
    const struct str namespace = url_query_get(q, "namespace"), name = url_query_get(q, "name");
    struct selector labels;
    struct selector_fields fields;
    struct err err = {0};
    struct map by_uid;
    int rc = selector_parse(a, url_query_get(q, "labelSelector"), &labels, &err);
    if (rc == 0)
        rc = selector_fields_parse(a, url_query_get(q, "fieldSelector"), &fields, &err);
    map_init(&by_uid);
    for (struct json *s = json_first(json_get(from->summary, "pods")); s && rc == 0; s = s->next)
        rc = map_set(&by_uid, json_path_str(s, "podRef.uid"), s, NULL);
    for (struct json *p = json_first(json_get(from->pods, "items")); p && rc == 0; p = p->next)
        if ((!namespace.n || str_eq(namespace, json_path_str(p, "metadata.namespace"))) &&
            (!name.n || str_eq(name, json_path_str(p, "metadata.name"))) &&
            selector_matches(&labels, json_path(p, "metadata.labels")) &&
            selector_fields_match(&fields, p))
            add_pod(a, list, p, map_remove(&by_uid, json_path_str(p, "metadata.uid")));
    map_done(&by_uid, NULL);
    return rc;
}

/* For usage history: see write_machine of node/kubelet/server/metrics.c. */
static void put_machine(struct arena *a, struct json *list, const struct json *node)
{
    static const char *const members[][2] = {{"cpuNanocores", "cpu.usageNanoCores"},
                                             {"memoryBytes", "memory.workingSetBytes"},
                                             {"diskBytes", "fs.usedBytes"},
                                             {"diskCapacityBytes", "fs.capacityBytes"}};
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++)
        json_set_i64(a, json_object_at(a, list, "machine"), members[i][0],
                     json_path_i64(node, members[i][1], 0));
}

struct json *summary_metrics_list(struct arena *a, const struct summary_source *from,
                                  struct str query)
{
    const struct json *node = json_get(from->summary, "node");
    struct json *list = json_new(a, JSON_OBJECT);
    struct url_query q;
    json_set_cstr(a, list, "kind", from->pods ? "PodMetricsList" : "NodeMetricsList");
    json_set_cstr(a, list, "apiVersion", API_VERSION);
    json_set(a, list, "items", json_new(a, JSON_ARRAY));
    if (url_query_parse(a, query, &q, &(struct err){0}) < 0 ||
        (from->pods && add_pods(a, list, from, &q) < 0))
        return NULL;
    if (!from->pods && is_measured(node))
        put_usage(a, add_item(a, list, "NodeMetrics", from->node, node), node);
    if (url_query_flag(&q, "machine") && is_measured(node))
        put_machine(a, list, node);
    return a->failed ? NULL : list;
}
