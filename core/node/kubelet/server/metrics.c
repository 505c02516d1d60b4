/* NodeMetrics and PodMetrics of metrics.k8s.io/v1beta1, for `kubectl top` and autoscalers. */
#include "lib/base/limits.h"
#include "lib/codec/json_format.h"
#include "lib/codec/selector.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/server/server_int.h"
#include "node/kubelet/volumes/directory_size.h"

#define SECOND_NS 1000000000LL

static struct json *new_item(struct snapshot *s, const char *kind, const struct json *object,
                             int64_t window_s)
{
    static const char *const kept[] = {"metadata.name", "metadata.namespace", "metadata.labels"};
    char now[TIME_TEXT];
    struct json *o = json_new(&s->a, JSON_OBJECT);
    time_format(s->now_ns / 1000, now);
    json_set_cstr(&s->a, o, "kind", kind);
    json_set_cstr(&s->a, o, "apiVersion", "metrics.k8s.io/v1beta1");
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        if (json_path(object, kept[i]))
            json_set_path(&s->a, o, kept[i], json_clone(&s->a, json_path(object, kept[i])));
    json_set_path(&s->a, o, "metadata.creationTimestamp", json_new_cstr(&s->a, now));
    json_set_cstr(&s->a, o, "timestamp", now);
    json_set_cstr(&s->a, o, "window", arena_printf(&s->a, "%llds", (long long)window_s));
    return o;
}

static void put_usage(struct arena *a, struct json *o, int64_t cpu_nano, int64_t memory_bytes)
{
    struct json *usage = json_object_at(a, o, "usage");
    json_set_cstr(a, usage, "cpu", arena_printf(a, "%lldn", (long long)cpu_nano));
    json_set_cstr(a, usage, "memory", arena_printf(a, "%lldKi", (long long)memory_bytes / 1024));
}

static struct str param(struct request *q, const char *name)
{
    return url_query_get(&q->query, name);
}

/* A link has the columns of /proc/net/dev. */
static void put_traffic(struct snapshot *s, struct json *machine)
{
    enum { RECEIVED_BYTES = 0, SENT_BYTES = 8 };
    struct arena *a = &s->a;
    for (const struct snapshot_row *r = s->rows; r; r = r->next) {
        const struct json *link = json_path(r->counters, "links.eth0");
        if (!r->pod || r->container || !link)
            continue;
        struct json *o =
            json_append(a, json_array_at(a, machine, "pods"), json_new(a, JSON_OBJECT));
        json_set_cstr(a, o, "namespace", r->pod->namespace);
        json_set_cstr(a, o, "name", r->pod->name);
        json_set_i64(a, o, "receivedBytes", json_i64(json_at(link, RECEIVED_BYTES), 0));
        json_set_i64(a, o, "sentBytes", json_i64(json_at(link, SENT_BYTES), 0));
    }
}

/* More members of a list, for the API server's usage history
 * (controlplane/api/metrics/usage_sample.h). */
static void write_machine(struct snapshot *s, struct buf *out)
{
    const struct machine_usage *u = &s->machine.usage;
    struct arena *a = &s->a;
    struct json *machine = json_new(a, JSON_OBJECT), *volumes = json_new(a, JSON_ARRAY);
    json_set_i64(a, machine, "cpuNanocores", s->machine.cpu_nano_cores);
    json_set_i64(a, machine, "cpuNanoseconds", u->cpu_ns);
    json_set_i64(a, machine, "uptimeNanoseconds", u->up_ns);
    json_set_i64(a, machine, "memoryBytes", s->machine.working_set_bytes);
    json_set_i64(a, machine, "diskBytes", u->disk_bytes - u->disk_available_bytes);
    json_set_i64(a, machine, "diskCapacityBytes", u->disk_bytes);
    put_traffic(s, machine);
    for (const struct snapshot_claim *c = s->claims; c && !a->failed; c = c->next) {
        if (!c->known || !c->name[0])
            continue;
        struct json *v = json_append(a, volumes, json_new(a, JSON_OBJECT));
        json_set_cstr(a, v, "namespace", c->namespace);
        json_set_cstr(a, v, "name", c->name);
        json_set_i64(a, v, "usedBytes", c->room.size_bytes - c->room.available_bytes);
        json_set_i64(a, v, "capacityBytes", c->room.size_bytes);
        if (c->room.size_bytes == u->disk_bytes) /* it has no quota */
            json_set_i64(a, v, "directoryBytes",
                         volume_directory_size(pods_get(s->node, c->pod_uid), c->volume));
    }
    if (a->failed || !u->up_ns)
        return;
    buf_puts(out, ",\"machine\":");
    json_write(out, machine);
    buf_puts(out, ",\"volumes\":");
    json_write(out, volumes);
}

static void response(struct request *q, struct snapshot *s, const char *kind,
                     const struct json *items)
{
    struct buf out CLEANUP_BUF = {0};
    buf_init(&out, LIMIT_REQUEST_ARENA);
    if (!param(q, "name").n) {
        json_format(&out,
                    "{\"kind\":\"%sList\",\"apiVersion\":\"metrics.k8s.io/"
                    "v1beta1\",\"metadata\":{},\"items\":",
                    kind);
        json_write(&out, items);
        if (url_query_flag(&q->query, "machine"))
            write_machine(s, &out);
        buf_puts(&out, "}");
    } else if (json_count(items) || s->failure.code) {
        json_write(&out, json_first(items));
    } else {
        q->busy = false;
        request_fail(q, 404, "no metrics available yet");
        return;
    }
    stats_reply(q, s, "application/json", &out);
}

static void report_node(void *ctx, struct snapshot *s)
{
    const struct object *self = cache_get(s->node->self, "", s->node->o.node_name);
    struct json *items = json_new(&s->a, JSON_ARRAY);
    if (self && s->machine.usage.up_ns) {
        struct json *o = new_item(s, "NodeMetrics", object_json(self, &s->a),
                                  (s->machine.window_ns + SECOND_NS - 1) / SECOND_NS);
        put_usage(&s->a, json_append(&s->a, items, o), s->machine.cpu_nano_cores,
                  s->machine.working_set_bytes);
    }
    response(ctx, s, "NodeMetrics", items);
}

/* r: the pod's first container. */
static struct json *pod_item(struct snapshot *s, const struct json *tree,
                             const struct snapshot_row *r)
{
    struct json *item =
        new_item(s, "PodMetrics", tree, json_path_i64(r->counters, "cpu.window_s", 0));
    for (; r && r->container; r = r->next) {
        struct json *o = json_append(&s->a, json_array_at(&s->a, item, "containers"),
                                     json_new(&s->a, JSON_OBJECT));
        json_set_cstr(&s->a, o, "name", r->container->name);
        put_usage(&s->a, o, json_path_i64(r->counters, "cpu.nano_cores", 0),
                  json_path_i64(r->counters, "memory.working_set", 0));
    }
    return item;
}

static void report_pods(void *ctx, struct snapshot *s)
{
    struct request *q = ctx;
    struct str namespace = param(q, "namespace"), name = param(q, "name");
    struct json *items = json_new(&s->a, JSON_ARRAY);
    struct selector labels;
    struct selector_fields fields;
    struct err err = {0};
    if (selector_parse(&s->a, param(q, "labelSelector"), &labels, &err) < 0 ||
        selector_fields_parse(&s->a, param(q, "fieldSelector"), &fields, &err) < 0) {
        q->busy = false;
        request_fail(q, 400, "%s", err.text);
        return;
    }
    for (const struct snapshot_row *r = s->rows; r && r->next; r = r->next) {
        if (r->container || !r->next->container ||
            (namespace.n && !str_is(namespace, r->pod->namespace)) ||
            (name.n && !str_is(name, r->pod->name)))
            continue;
        const struct json *tree = pod_tree(r->pod, &s->a);
        if (tree && selector_matches(&labels, json_path(tree, "metadata.labels")) &&
            selector_fields_match(&fields, tree))
            json_append(&s->a, items, pod_item(s, tree, r->next));
    }
    response(q, s, "PodMetrics", items);
}

void metrics_read(struct request *q, bool nodes)
{
    const unsigned claims = url_query_flag(&q->query, "machine") ? SNAPSHOT_CLAIMS : 0;
    stats_collect(q, nodes ? 0 : SNAPSHOT_GROUPS | claims, nodes ? report_node : report_pods);
}
