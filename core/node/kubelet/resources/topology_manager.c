/* See topology_manager.h. */
#include "node/kubelet/resources/topology_manager.h"

#include "lib/base/log.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation_int.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/resources/numa.h"
#include "node/kubelet/status/host_features.h"

#define ADMISSION_ERROR "UnexpectedAdmissionError"

struct topology {
    struct node *node;
    bool cpus, memory, devices, full_cores, pod_scope;
    bool restricted, single_node; /* the topology policies that refuse */
    struct err failure;           /* why nothing can be placed on this machine */
    struct machine_layout layout;
    struct machine_room reserved;
    struct list assignments;
};

struct attempt { /* to place one pod */
    struct topology *m;
    struct step *s;
    struct machine_room free;
    struct machine_room idle; /* the pod's own, and not in use while an init container runs */
    unsigned pod_nodes;       /* 0: each container has its own */
    const struct container *container; /* being placed; NULL: the whole pod */
    const char **reason;
    struct err *err;
};

/* ---- life ---- */

/* One CPU at least, so that there are always shared ones. */
static void reserve_for_system(struct topology *m, struct str named)
{
    const struct node_options *o = &m->node->o;
    struct numa_request d = {
        .cpus = o->reserved_cpu_milli > 0 ? (o->reserved_cpu_milli + 999) / 1000 : 1,
        .bytes[MEMORY_PLAIN] = o->reserved_memory_bytes};
    struct machine_room from = m->layout.all;
    struct cpu_set cpus;
    if (named.n && cpu_set_parse(named, &cpus) == 0) {
        d.cpus = cpu_set_count(&cpus);
        for (size_t i = 0; i < MACHINE_CPUS / 64; i++)
            from.cpus.bits[i] &= cpus.bits[i];
    }
    numa_take(&m->layout, from, m->layout.nodes, &d, &m->reserved);
    if (d.cpus)
        err_set(&m->failure, E_INVALID,
                "pods.system_reserved names CPUs that this machine does not have");
}

void topology_start(struct node *n)
{
    const struct json *pods = json_get(n->o.settings, "pods");
    struct str policy = json_path_str(pods, "topology_manager.policy");
    bool cpus = str_is(json_path_str(pods, "cpu_manager_policy"), "static");
    bool memory = str_is(json_path_str(pods, "memory_manager_policy"), "static");
    struct err err = {0};
    bool devices = policy.n && !str_is(policy, "none");
    if (n->topology || (!cpus && !memory && !devices))
        return;
    struct topology *m = n->topology = mem_alloc(sizeof *m);
    if (!m) {
        log_err("CPU and memory manager: out of memory");
        return;
    }
    *m =
        (struct topology){.node = n,
                          .cpus = cpus,
                          .memory = memory,
                          .devices = devices,
                          .full_cores = json_path_bool(pods, "full_pcpus_only", false),
                          .pod_scope = str_is(json_path_str(pods, "topology_manager.scope"), "pod"),
                          .restricted = str_is(policy, "restricted"),
                          .single_node = str_is(policy, "single-numa-node")};
    list_init(&m->assignments);
    if (host_features_lack(n, HOST_CGROUP_CPUSET) && (cpus || memory))
        err_set(&m->failure, E_UNSUPPORTED, "this host lacks the cpuset cgroup controller");
    else if (machine_layout_read(&m->layout, &m->failure) == 0)
        reserve_for_system(m, json_path_str(pods, "system_reserved.cpus"));
    if (m->failure.code)
        log_err("CPU and memory manager: %s; Guaranteed pods are rejected", m->failure.text);
    else if (assignments_load(&m->assignments, n->o.data_fd, &m->layout, &err) < 0)
        log_warn("%s; CPUs and memory of running pods are reassigned", err.text);
    limits_refresh_containers(n);
}

void topology_free(struct topology *m)
{
    struct assignment *g;
    while (m && (g = LIST_FIRST(&m->assignments, struct assignment, link)))
        assignment_free(g);
    mem_free(m);
}

/* ---- what is given ---- */

const struct assignment *topology_assignment(const struct container *c)
{
    struct topology *m = c->pod->node->topology;
    struct assignment *g;
    if (!m)
        return NULL;
    LIST_EACH (g, &m->assignments, link) {
        if (cstr_eq(g->pod_uid, c->pod->uid) && cstr_eq(g->container, c->name))
            return g;
    }
    return NULL;
}

bool topology_is_exclusive(const struct container *c)
{
    const struct assignment *g = topology_assignment(c);
    return g && c->pod->node->topology->cpus && cpu_set_count(&g->cpus);
}

struct machine_room topology_allocatable(const struct node *n)
{
    const struct topology *m = n->topology;
    if (!m || m->failure.code)
        return (struct machine_room){0};
    struct machine_room room = m->layout.all;
    room_remove(&room, &m->reserved);
    if (!m->cpus)
        room.cpus = (struct cpu_set){0};
    if (!m->memory)
        memset(room.bytes, 0, sizeof room.bytes);
    return room;
}

static struct machine_room shared_room(struct topology *m)
{
    struct machine_room room = m->layout.all;
    struct assignment *g;
    LIST_EACH (g, &m->assignments, link) {
        room_remove(&room, &g->taken);
    }
    return room;
}

void topology_put(const struct container *c, struct arena *a, struct json *cpu)
{
    struct topology *m = c->pod->node->topology;
    const struct assignment *g = topology_assignment(c);
    char text[CPU_SET_TEXT];
    if (m && m->cpus) {
        const struct cpu_set cpus = topology_is_exclusive(c) ? g->cpus : shared_room(m).cpus;
        json_set_cstr(a, cpu, "cpus", cpu_set_format(&cpus, text));
    }
    if (g && m->memory && c->pod->allocation->qos == QOS_GUARANTEED)
        json_set_cstr(a, cpu, "mems", cpu_set_format(&(struct cpu_set){{g->nodes}}, text));
}

/* Those of one pod, or with NULL of all that have ended. */
static void drop_assignments(struct topology *m, const struct pod *of)
{
    struct assignment *g, *next;
    bool cpus = false;
    LIST_EACH_SAFE (g, next, &m->assignments, link) {
        const struct pod *p = pods_get(m->node, g->pod_uid);
        if (of ? p != of : p && !p->api_gone && p->state < POD_ENDED)
            continue;
        cpus |= cpu_set_count(&g->taken.cpus) > 0;
        assignment_free(g);
    }
    if (cpus)
        limits_refresh_containers(m->node);
}

/* The file may keep them: they are dropped again when it has been read. */
void topology_release(struct node *n)
{
    if (n->topology && node_recovered(n))
        drop_assignments(n->topology, NULL);
}

/* ---- admission ---- */

static struct numa_request numa_request_of(const struct topology *m, const struct json *spec,
                                           const struct container *c)
{
    const struct json *container = container_spec(spec, c);
    int64_t milli = qos_request(container, "cpu", true);
    struct numa_request d = {0};
    if (c->pod->allocation->qos != QOS_GUARANTEED || qos_has_own(spec))
        return d;
    d.cpus = m->cpus && milli % 1000 == 0 ? milli / 1000 : 0;
    for (size_t k = 0; m->memory && k < MEMORY_KINDS; k++)
        d.bytes[k] = qos_request(container, memory_kinds[k].resource, false);
    return d;
}

int64_t topology_pod_sum(int64_t sum, int64_t own, const struct container *c)
{
    return c->kind != CONTAINER_INIT ? sum + own : own > sum ? own : sum;
}

static bool wants_place(const struct attempt *t, const struct container *c,
                        const struct numa_request *d)
{
    return !numa_request_is_empty(d) || (t->m->devices && !plugins_fit(t->s, c, 0, true));
}

static struct numa_request pod_numa_request(const struct attempt *t)
{
    const struct pod *p = t->s->pod;
    struct numa_request sum = {0};
    for (size_t i = p->main_end; i-- > 0;) {
        const struct numa_request d = numa_request_of(t->m, t->s->spec, p->containers[i]);
        sum.cpus = topology_pod_sum(sum.cpus, d.cpus, p->containers[i]);
        for (size_t k = 0; k < MEMORY_KINDS; k++)
            sum.bytes[k] = topology_pod_sum(sum.bytes[k], d.bytes[k], p->containers[i]);
    }
    return sum;
}

static int refuse_pod(struct attempt *t, const char *reason, const char *why)
{
    *t->reason = reason;
    return err_set(t->err, E_FORBIDDEN, "Pod was rejected: %s", why);
}

/* The fewest nodes that have it, or 0. */
static unsigned narrowest(const struct attempt *t, const struct machine_room *room,
                          struct numa_request d)
{
    const struct machine_layout *l = &t->m->layout;
    unsigned nodes = numa_next(l, 0);
    while (nodes && (!numa_fits(l, room, nodes, d) ||
                     (t->m->devices && !plugins_fit(t->s, t->container, nodes, room == &l->all))))
        nodes = numa_next(l, nodes);
    return nodes;
}

static int choose_nodes(struct attempt *t, const struct machine_room *room, struct numa_request d,
                        unsigned *ret_nodes)
{
    const struct topology *m = t->m;
    unsigned nodes = narrowest(t, room, d);
    int max = m->single_node ? 1 : __builtin_popcount(narrowest(t, &m->layout.all, d));
    if ((m->single_node || m->restricted) && (!nodes || __builtin_popcount(nodes) > max))
        return refuse_pod(t, "TopologyAffinityError",
                          "Resources cannot be allocated with Topology locality");
    if (!nodes && numa_fits(&m->layout, room, m->layout.nodes, d))
        nodes = m->layout.nodes; /* devices lack, which their own allocation tells */
    if (!nodes)
        return refuse_pod(t, ADMISSION_ERROR,
                          d.cpus > cpu_set_count(&room->cpus)
                              ? "not enough cpus available to satisfy request"
                              : "not enough memory is free on the NUMA nodes");
    *ret_nodes = nodes;
    return 0;
}

static int place_container(struct attempt *t, const struct container *c)
{
    const struct machine_layout *l = &t->m->layout;
    const struct machine_room served =
        c->kind == CONTAINER_INIT ? t->idle : (struct machine_room){0};
    struct machine_room room = t->free, has = {0};
    struct numa_request d = numa_request_of(t->m, t->s->spec, c);
    t->container = c;
    if (!wants_place(t, c, &d))
        return 0;
    room_add(&room, &served);
    if (t->m->full_cores &&
        (d.cpus % numa_threads_of_core(l) || d.cpus > cpu_set_count(&room.cpus)))
        return refuse_pod(
            t, "SMTAlignmentError",
            "SMT Alignment Error: the requested cpus are not a number of free, whole cores");
    unsigned nodes = t->pod_nodes;
    if (!nodes && choose_nodes(t, &served, d, &nodes) < 0 && choose_nodes(t, &room, d, &nodes) < 0)
        return -E_FORBIDDEN;
    struct assignment *g = assignment_new(&t->m->assignments, c->pod->uid, c->name);
    if (!g)
        return refuse_pod(t, ADMISSION_ERROR, "out of memory");
    numa_take(l, served, nodes, &d, &has);
    numa_take(l, t->free, nodes, &d, &g->taken);
    room_add(&has, &g->taken);
    room_add(&t->idle, &g->taken);
    room_remove(&t->free, &g->taken);
    g->cpus = has.cpus;
    g->nodes = nodes;
    return 0;
}

static bool is_placed(const struct attempt *t)
{
    const struct pod *p = t->s->pod;
    for (size_t i = 0; i < p->main_end; i++) {
        const struct numa_request d = numa_request_of(t->m, t->s->spec, p->containers[i]);
        const struct assignment *g = topology_assignment(p->containers[i]);
        if (g ? cpu_set_count(&g->cpus) != d.cpus : wants_place(t, p->containers[i], &d))
            return false;
    }
    return true;
}

int topology_admit(struct step *s, const char **ret_reason, struct err *err)
{
    struct pod *p = s->pod;
    struct topology *m = p->node->topology;
    struct attempt t = {.m = m, .s = s, .reason = ret_reason, .err = err};
    struct err saving = {0};
    if (!m || is_placed(&t))
        return 0;
    if (m->failure.code)
        return refuse_pod(&t, ADMISSION_ERROR, m->failure.text);
    topology_release(p->node);
    drop_assignments(m, p);
    t.free = shared_room(m);
    room_remove(&t.free, &m->reserved);
    if (m->full_cores)
        room_keep_whole_cores(&m->layout, &t.free);
    int rc = m->pod_scope ? choose_nodes(&t, &t.free, pod_numa_request(&t), &t.pod_nodes) : 0;
    for (size_t i = p->main_end; rc == 0 && i-- > 0;)
        rc = place_container(&t, p->containers[i]);
    if (rc == 0 && assignments_save(&m->assignments, p->node->o.data_fd, &saving) < 0)
        rc = refuse_pod(&t, ADMISSION_ERROR, saving.text);
    if (rc < 0)
        drop_assignments(m, p);
    else if (cpu_set_count(&t.idle.cpus))
        limits_refresh_containers(p->node);
    return rc;
}

int topology_check_resize(struct step *s, const struct json *given, struct err *err)
{
    const struct topology *m = s->pod->node->topology;
    for (size_t i = 0; m && i < s->pod->main_end; i++) {
        const struct container *c = s->pod->containers[i];
        const struct numa_request has = numa_request_of(m, given, c),
                                  wants = numa_request_of(m, s->spec, c);
        if (memcmp(&has, &wants, sizeof has) != 0)
            return err_set(
                err, E_LIMIT,
                "Resize is infeasible for Guaranteed Pods alongside %s Manager static policy",
                has.cpus != wants.cpus ? "CPU" : "Memory");
    }
    return 0;
}
