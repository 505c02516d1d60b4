/* See snapshot.h. Pods are looked up after the last response, so none needs a reference. */
#include "node/kubelet/metrics/snapshot.h"

#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/port/fd.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/csi/csi.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/volumes/volumes.h"

enum { SHORTEST_S = 10 };
#define SECOND_NS 1000000000LL

struct taking {
    struct snapshot s;
    struct json *document;
    struct snapshot_row **last;
    unsigned waiting;
    void (*done)(void *ctx, struct snapshot *s);
    void *ctx;
};

static void set(struct snapshot *s, struct json *counters, const char *path, int64_t value)
{
    json_set_path(&s->a, counters, path, json_new_i64(&s->a, value));
}

/* CPU time in a second, since a reading that is old enough, or the container's start. */
static int64_t set_rate(struct snapshot *s, struct container *c, struct json *counters)
{
    const struct usage_reading start = {.at_ns = c->now.started_ns};
    struct usage_reading *newer = &c->usage[1], *older = &c->usage[0];
    int64_t cpu_ns = json_path_i64(counters, "cpu.stat.usage_usec", 0) * 1000;
    if (newer->at_ns <= start.at_ns || newer->cpu_ns > cpu_ns) /* none of this instance */
        *newer = *older = start;
    if (s->now_ns - newer->at_ns >= SHORTEST_S * SECOND_NS || newer->at_ns == start.at_ns) {
        *older = *newer;
        *newer = (struct usage_reading){s->now_ns, cpu_ns};
    }
    int64_t passed = s->now_ns - older->at_ns > SECOND_NS ? s->now_ns - older->at_ns : SECOND_NS;
    int64_t rate = (int64_t)((double)(cpu_ns - older->cpu_ns) * SECOND_NS / (double)passed);
    set(s, counters, "cpu.window_s", passed / SECOND_NS);
    set(s, counters, "cpu.nano_cores", rate);
    return rate;
}

static void add_row(struct taking *t, struct snapshot_row row, int64_t started_ns)
{
    struct snapshot *s = &t->s;
    struct json *counters = row.counters, *max = json_path(counters, "cpu.max");
    int64_t memory = json_path_i64(counters, "memory.current", -1);
    int64_t idle = json_path_i64(counters, "memory.stat.inactive_file", 0);
    int64_t weight = json_path_i64(counters, "cpu.weight", 0);
    if (memory >= 0)
        set(s, counters, "memory.working_set", memory > idle ? memory - idle : 0);
    if (max)
        set(s, counters, "cpu.period", json_i64(json_at(max, 1), 0));
    if (json_i64(json_first(max), 0))
        set(s, counters, "cpu.quota", json_i64(json_first(max), 0));
    if (weight) /* from the range of cgroup v2 to that of v1 */
        set(s, counters, "cpu.shares", 2 + (weight - 1) * 262142 / 9999);
    set(s, counters, "started_s", started_ns / SECOND_NS);
    set(s, counters, "seen_s", s->now_ns / SECOND_NS);
    *t->last = arena_alloc(&s->a, sizeof row);
    if (!*t->last)
        return;
    **t->last = row;
    t->last = &(*t->last)->next;
}

static void add_pod(struct taking *t, struct pod *p, struct json *counters)
{
    int64_t rate = 0;
    add_row(t, (struct snapshot_row){.pod = p, .counters = counters}, p->seen_ns);
    for (struct json *j = json_first(json_get(counters, "containers")); j; j = j->next) {
        struct container *c = pod_container_by_id(p, j->key.p);
        if (!c || !cstr_eq(c->now.id, j->key.p) || !c->now.started_ns)
            continue;
        add_row(t, (struct snapshot_row){.pod = p, .container = c, .counters = j},
                c->now.started_ns);
        rate += set_rate(&t->s, c, j);
    }
    set(&t->s, counters, "cpu.nano_cores", rate);
}

/* The root cgroup does not count memory. */
static void add_rows(struct taking *t)
{
    struct snapshot *s = &t->s;
    const struct machine_usage *u = &s->machine.usage;
    struct json *root = json_first(json_get(t->document, "groups"));
    for (struct json *j = root; j; j = j->next)
        add_row(t, (struct snapshot_row){.counters = j}, s->now_ns - u->up_ns);
    set(s, root, "cpu.stat.usage_usec", u->cpu_ns / 1000);
    set(s, root, "cpu.nano_cores", s->machine.cpu_nano_cores);
    set(s, root, "memory.max", u->memory_bytes);
    set(s, root, "memory.current", u->memory_bytes - u->memory_free_bytes);
    set(s, root, "memory.working_set", s->machine.working_set_bytes);
    for (struct json *j = json_first(json_get(t->document, "pods")); j; j = j->next) {
        struct pod *p = pods_get(s->node, j->key.p);
        if (p && p->source != POD_SOURCE_CRI)
            add_pod(t, p, j);
    }
}

static void one_less(struct taking *t)
{
    struct snapshot *s = &t->s;
    if (--t->waiting > 0)
        return;
    s->now_ns = loop_realtime_ns(s->node->loop);
    (void)!machine_measure(s->node, &s->machine); /* its metrics stay 0 */
    add_rows(t);
    if (s->a.failed)
        err_set(&s->failure, E_NOMEM, "out of memory");
    t->done(t->ctx, s);
    arena_done(&s->a);
    mem_free(t);
}

static int read_document(struct taking *t, int fd)
{
    struct str text;
    const int rc = fd_read_all(fd, SIZE_MAX, &t->s.a, &text, NULL);
    fd_close(fd);
    return rc < 0 ? rc : json_parse(&t->s.a, text, &json_options_trusted, &t->document, NULL);
}

static void counted(void *ctx, const struct runtime_result *r,
                    const struct runtime_streams *streams)
{
    struct taking *t = ctx;
    int rc = r->rc < 0 ? r->rc : read_document(t, streams->out);
    if (rc < 0)
        err_set(&t->s.failure, -rc, "the runtime's counters: %s",
                r->rc < 0 ? r->message : err_text(rc));
    one_less(t);
}

static void room_reported(void *ctx, const struct runtime_result *r,
                          const struct runtime_room *room)
{
    struct snapshot_claim *claim = ctx;
    claim->known = r->rc == 0 && room;
    if (claim->known)
        claim->room = *room;
    one_less((struct taking *)claim->snapshot);
}

static void query_for_room(struct taking *t, const struct pod *p, const struct json *pod,
                           size_t index)
{
    const struct volume_info v = volumes_at(p, index);
    const struct csi_stats *csi = csi_stats_of(p, index);
    struct arena *a = &t->s.a;
    struct runtime *rt = p->node->runtime;
    const struct json *source = json_at(json_path(pod, "spec.volumes"), (uint32_t)index);
    struct str name = storage_claim_name(a, pod, source);
    struct snapshot_claim *claim = name.n || csi ? arena_alloc(a, sizeof *claim) : NULL;
    if (!claim)
        return;
    *claim = (struct snapshot_claim){.next = t->s.claims,
                                     .snapshot = &t->s,
                                     .pod_uid = arena_strdup(a, p->uid),
                                     .namespace = arena_strdup(a, p->namespace),
                                     .volume = json_path_cstr(source, "name"),
                                     .name = arena_str(a, name).p};
    t->s.claims = claim;
    if (csi) {
        claim->known = csi->has_usage;
        claim->room = csi->usage;
        claim->has_condition = csi->has_condition;
        claim->abnormal = csi->abnormal;
        return;
    }
    t->waiting++;
    rt->ops->volume_room(rt->self, v.claim_path, room_reported, claim);
}

int snapshot_take(struct node *n, unsigned parts, void (*done)(void *ctx, struct snapshot *s),
                  void *ctx)
{
    struct taking *t = mem_alloc(sizeof *t);
    struct map_iter it;
    void *value;
    if (!t)
        return -E_NOMEM;
    *t = (struct taking){.s.node = n, .last = &t->s.rows, .waiting = 1, .done = done, .ctx = ctx};
    arena_init(&t->s.a, LIMIT_REQUEST_ARENA);
    if (parts & SNAPSHOT_GROUPS) {
        t->waiting++;
        n->runtime->ops->counters(n->runtime->self, parts & SNAPSHOT_DISKS, counted, t);
    }
    map_iter_init(&n->pods, &it);
    while ((parts & SNAPSHOT_CLAIMS) && map_iter_next(&n->pods, &it, NULL, &value)) {
        const struct pod *p = value;
        const struct json *tree = NULL;
        for (size_t i = 0; p->state < POD_ENDED && i < volumes_count(p); i++) {
            if (!volumes_at(p, i).ready || !volumes_at(p, i).claim_path)
                continue;
            tree = tree ? tree : pod_tree(p, &t->s.a);
            query_for_room(t, p, tree, i);
        }
    }
    one_less(t);
    return 0;
}

void snapshot_write_head(struct buf *out, const char *name, const char *help)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name,
               str_ends(str_of(name), STR("_total")) ? "counter" : "gauge");
}
