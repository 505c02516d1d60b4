/* /stats/summary, as upstream's stats/v1alpha1 has it. */
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/pod.h"

static const struct {
    const char *part, *member, *from;
} copied[] = {
    {"cpu", "usageNanoCores", "cpu.nano_cores"},
    {"cpu", "psi", "cpu.pressure"},
    {"memory", "usageBytes", "memory.current"},
    {"memory", "workingSetBytes", "memory.working_set"},
    {"memory", "rssBytes", "memory.stat.anon"},
    {"memory", "pageFaults", "memory.stat.pgfault"},
    {"memory", "majorPageFaults", "memory.stat.pgmajfault"},
    {"memory", "psi", "memory.pressure"},
    {"io", "psi", "io.pressure"},
    {"swap", "swapUsageBytes", "memory.swap.current"},
};

static void set_time(struct snapshot *s, struct json *o, const char *member, int64_t us)
{
    char text[TIME_TEXT];
    time_format(us, text);
    json_set_cstr(&s->a, o, member, text);
}

static struct json *part(struct snapshot *s, struct json *o, const char *name)
{
    struct json *p = json_object_at(&s->a, o, name);
    if (!json_count(p))
        set_time(s, p, "time", s->now_ns / 1000);
    return p;
}

static struct json *item(struct snapshot *s, struct json *o, const char *list, const char *name)
{
    struct json *one =
        json_append(&s->a, json_array_at(&s->a, o, list), json_new(&s->a, JSON_OBJECT));
    if (name)
        json_set_cstr(&s->a, one, "name", name);
    return one;
}

static void set_link(struct snapshot *s, struct json *o, const struct json *link)
{
    static const char *const columns[] = {
        "rxBytes", [2] = "rxErrors", [8] = "txBytes", [10] = "txErrors"};
    json_set_str(&s->a, o, "name", link->key);
    for (uint32_t i = 0; i < sizeof columns / sizeof columns[0]; i++)
        if (columns[i])
            json_set_i64(&s->a, o, columns[i], json_i64(json_at(link, i), 0));
}

static void set_group(struct snapshot *s, struct json *o, const struct json *counters)
{
    int64_t limit = json_path_i64(counters, "memory.max", 0);
    int64_t left = limit - json_path_i64(counters, "memory.working_set", 0);
    set_time(s, o, "startTime", json_path_i64(counters, "started_s", 0) * 1000000);
    json_set_i64(&s->a, part(s, o, "cpu"), "usageCoreNanoSeconds",
                 json_path_i64(counters, "cpu.stat.usage_usec", 0) * 1000);
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        const struct json *value = json_path(counters, copied[i].from);
        if (value)
            json_set(&s->a, part(s, o, copied[i].part), copied[i].member, json_clone(&s->a, value));
    }
    if (limit)
        json_set_i64(&s->a, part(s, o, "memory"), "availableBytes", left > 0 ? left : 0);
    for (const struct json *link = json_first(json_get(counters, "links")); link;
         link = link->next) {
        set_link(s, item(s, part(s, o, "network"), "interfaces", NULL), link);
        if (str_is(link->key, "eth0"))
            set_link(s, part(s, o, "network"), link);
    }
}

static void set_room(struct snapshot *s, struct json *o, const struct runtime_room *r)
{
    set_time(s, o, "time", s->now_ns / 1000);
    json_set_i64(&s->a, o, "availableBytes", r->available_bytes);
    json_set_i64(&s->a, o, "capacityBytes", r->size_bytes);
    json_set_i64(&s->a, o, "usedBytes", r->size_bytes - r->free_bytes);
    json_set_i64(&s->a, o, "inodesFree", r->inodes_free);
    json_set_i64(&s->a, o, "inodes", r->inodes);
    json_set_i64(&s->a, o, "inodesUsed", r->inodes - r->inodes_free);
}

static void set_disk(struct snapshot *s, struct json *o)
{
    const struct machine_usage *u = &s->machine.usage;
    set_room(s, o,
             &(struct runtime_room){u->disk_bytes, u->disk_available_bytes, u->disk_available_bytes,
                                    u->inodes, u->inodes_free});
}

/* A tree on the node's disk comes to what o holds already. */
static void add_tree(struct snapshot *s, struct json *o, const struct json *tree)
{
    int64_t bytes = json_path_i64(o, "usedBytes", 0), inodes = json_path_i64(o, "inodesUsed", 0);
    if (!tree)
        return;
    set_disk(s, o);
    json_set_i64(&s->a, o, "usedBytes", bytes + json_path_i64(tree, "bytes", 0));
    json_set_i64(&s->a, o, "inodesUsed", inodes + json_path_i64(tree, "inodes", 0));
}

static void set_reference(struct snapshot *s, struct json *o, const char *namespace,
                          const char *name)
{
    json_set_cstr(&s->a, o, "name", name);
    json_set_cstr(&s->a, o, "namespace", namespace);
}

static void set_pod(struct snapshot *s, struct json *o, const struct snapshot_row *r)
{
    set_reference(s, json_object_at(&s->a, o, "podRef"), r->pod->namespace, r->pod->name);
    json_set_cstr(&s->a, json_get(o, "podRef"), "uid", r->pod->uid);
    json_array_at(&s->a, o, "containers");
    set_group(s, o, r->counters);
    if (json_path(r->counters, "pids.current"))
        json_set_path(&s->a, o, "process_stats.process_count",
                      json_clone(&s->a, json_path(r->counters, "pids.current")));
    add_tree(s, part(s, o, "ephemeral-storage"), json_get(r->counters, "volumesOnDisk"));
    for (const struct json *v = json_first(json_get(r->counters, "volumes")); v; v = v->next)
        add_tree(s, item(s, o, "volume", v->key.p), v);
    for (const struct snapshot_claim *c = s->claims; c; c = c->next) {
        if (!(c->known || c->has_condition) || !cstr_eq(c->pod_uid, r->pod->uid))
            continue;
        struct json *volume = item(s, o, "volume", c->volume);
        set_time(s, volume, "time", s->now_ns / 1000);
        if (c->known)
            set_room(s, volume, &c->room);
        if (c->has_condition)
            json_set_path(&s->a, volume, "volumeHealthStats.abnormal",
                          json_new_bool(&s->a, c->abnormal));
        if (c->name[0])
            set_reference(s, json_object_at(&s->a, volume, "pvcRef"), c->namespace, c->name);
    }
}

static void add_container(struct snapshot *s, struct json *pod, const struct snapshot_row *r)
{
    static const char *const trees[] = {"rootfs", "logs"};
    struct json *o = item(s, pod, "containers", r->container->name);
    set_group(s, o, r->counters);
    for (size_t i = 0; i < sizeof trees / sizeof trees[0]; i++) {
        add_tree(s, part(s, o, trees[i]), json_get(r->counters, trees[i]));
        add_tree(s, part(s, pod, "ephemeral-storage"), json_get(r->counters, trees[i]));
    }
}

void snapshot_write_summary(struct snapshot *s, struct buf *out)
{
    const struct machine_usage *u = &s->machine.usage;
    struct json *all = json_new(&s->a, JSON_OBJECT), *node = json_object_at(&s->a, all, "node"),
                *pod = NULL;
    json_set_cstr(&s->a, node, "nodeName", s->node->o.node_name);
    json_array_at(&s->a, all, "pods");
    for (const struct snapshot_row *r = s->rows; r; r = r->next) {
        const char *system_name =
            r == s->rows->next ? "pods" : json_path_cstr(r->counters, "systemContainer");
        if (r->container) {
            add_container(s, pod, r);
        } else if (r->pod) {
            pod = item(s, all, "pods", NULL);
            set_pod(s, pod, r);
        } else if (r == s->rows) {
            set_group(s, node, r->counters);
        } else if (system_name[0]) {
            set_group(s, item(s, node, "systemContainers", system_name), r->counters);
        }
    }
    set_disk(s, part(s, node, "fs"));
    set_disk(s, part(s, json_object_at(&s->a, node, "runtime"), "imageFs"));
    json_set_i64(&s->a, part(s, node, "rlimit"), "maxpid", u->pids);
    json_set_i64(&s->a, part(s, node, "rlimit"), "curproc", u->pids - u->pids_free);
    json_write(out, all);
}
