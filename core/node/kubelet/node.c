/*
 * The node: its life, what the runtime reports, and recovery.
 *
 *   runtime connected -> state read back -> recovered: pods are worked on; those with an address of
 *   their own wait for network.c
 *   runtime lost -> nothing is begun until it is back; pods run on
 *
 * What runs is adopted by uid; a pod that runs and that the API does not know (any more) is an
 * orphan and is removed, but only after the first complete list of pods.
 */
#include "node/kubelet/node_int.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/csi/csi.h"
#include "node/kubelet/images/layer_server.h"
#include "node/kubelet/images/pulls.h"
#include "node/kubelet/network/hostports.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/network/path_checks.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/policy/policies.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/network/silent_peers.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/probes/action.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/resources/machine.h"
#include "node/kubelet/resources/topology_manager.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/cloud.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/failures.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_jobs.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volume_space.h"
#include "node/kubelet/volumes/volumes.h"
#include "lib/port/crypto.h"

enum { TICK_MS = 10 * 1000, TICKS_A_LOOK = 6 /* at every pod, needed or not */, STRINGS_BYTES = 64 * 1024, SETUP_RETRY_MS = 1000 };

/* ---- small things for all files of this folder ---- */

int64_t node_now_s(struct node *n)
{
    return loop_realtime_ns(n->loop) / 1000000000;
}

void node_id_new(char ret_id[CONTAINER_ID_TEXT])
{
    unsigned char random[32];
    crypto_random(random, sizeof random);
    hex_encode(ret_id, random, sizeof random);
}

void node_text_set(char **at, const char *text)
{
    char *copy = text ? mem_strdup(text) : NULL;
    mem_free(*at);
    *at = copy;
}

const char *node_json_text(struct arena *a, const struct json *tree)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (!tree)
        return "{}";
    json_write(&text, tree);
    const char *copy = arena_strdup(a, buf_cstr(&text));
    a->failed |= text.failed;
    return a->failed ? "" : copy;
}

void node_pods_wake(struct node *n)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value))
        pod_wake(value);
}

struct cache *node_self(const struct node *n)
{
    return n->self;
}

struct cache *node_services(const struct node *n)
{
    return n->services;
}

bool node_recovered(const struct node *n)
{
    return node_private(n)->recovered == RECOVERED_ALL_PODS;
}

bool node_pod_recovered(const struct node *n, const char *uid)
{
    return node_private(n)->recovered >= (static_pods_is_uid(uid) ? RECOVERED_STATIC_PODS : RECOVERED_ALL_PODS);
}

bool node_is_offline(const struct node *n)
{
    return cache_is_restored(n->pods_cache);
}

bool node_ready(const struct node *n)
{
    return node_recovered(n) && network_up(n->network) && !host_features_prevent_ready(n);
}

void node_reached(struct node *n, enum node_mark mark)
{
    if (node_private(n)->reached[mark] || !n->o.reached)
        return;
    node_private(n)->reached[mark] = true;
    n->o.reached(n->o.ctx, mark);
    plugins_sync(n->plugins);
}

/* ---- what the runtime reports unasked ---- */

static void on_exited(void *ctx, const char *pod_uid, const char *id, const struct runtime_exit *e)
{
    struct node *n = ctx;
    struct pod *p = pods_get(n, pod_uid);
    struct container *c = p ? pod_container_by_id(p, id) : NULL;
    if (c)
        container_ended(c, e);
}

static void on_pod_died(void *ctx, const char *pod_uid)
{
    struct node *n = ctx;
    struct pod *p = pods_get(n, pod_uid);
    if (p)
        pod_event(p, POD_EV_LOST);
}

static void on_exec_exited(void *ctx, uint64_t session, const struct runtime_exit *e)
{
    struct node *n = ctx;
    actions_exec_exited(n->actions, session, e);
    server_exec_exited(n->server, session, e);
    cri_exec_exited(n->cri, session, e);
}

/* ---- recovery ---- */

/* Static pods are read back once, with or without the API; the others only with it. */
static bool is_read_now(const struct node *n, const char *uid)
{
    return static_pods_is_uid(uid) ? !node_pod_recovered(n, uid) : node_private(n)->last_read != READ_STATIC_PODS;
}

static void state_pod(void *ctx, const char *uid, const char *ns, const char *name,
                      const struct net_addr *addrs, size_t addr_count, bool alive)
{
    struct node *n = ctx;
    struct pod *p = pods_get(n, uid);
    if (p)
        sandbox_set_reported(p, true);
    if (!is_read_now(n, uid))
        return;
    if (!p)
        p = pods_add_orphan(n, uid, ns, name);
    if (!p)
        return;
    p->recovered = true;
    if (!alive && sandbox_is_running(p))
        sandbox_set_reported(p, false); /* it died unseen: pods_state_read treats it as lost */
    else
        sandbox_adopt(p, alive);
    network_adopt(p, addrs, addr_count);
}

static void state_container(void *ctx, const char *pod_uid, const char *id, const char *name,
                            uint32_t attempt, const char *image_id,
                            enum runtime_container_state state, const struct runtime_exit *exit)
{
    struct node *n = ctx;
    struct pod *p = pods_get(n, pod_uid);
    struct container *c = p ? pod_container(p, name) : NULL;
    if (p && is_read_now(n, pod_uid))
        sandbox_files_exist(p);
    if (c && is_read_now(n, pod_uid))
        container_adopt(c, id, attempt, image_id, state, exit);
}

static void state_done(void *ctx, const struct runtime_result *r)
{
    struct node *n = ctx;
    node_private(n)->reading = false;
    if (r->rc < 0) {
        log_err("reading the runtime's state: %s", r->message);
        loop_timer_set(n->loop, &node_private(n)->tick, SETUP_RETRY_MS);
        return;
    }
    machine_memory_read(&n->memory);
    topology_start(n);
    pods_state_read(n);
    if (!node_recovered(n))
        node_private(n)->recovered = RECOVERED_STATIC_PODS;
    if (node_private(n)->last_read == READ_STATIC_PODS) {
        node_pods_wake(n);
        node_recover(n);
        return;
    }
    plugins_recover(n->plugins);
    node_private(n)->recovered = RECOVERED_ALL_PODS;
    topology_release(n);
    network_start(n->network);
    registration_refresh(n->registration);
    node_images_refresh(n->images);
    log_info("the runtime is up; %zu pods known", n->pods.count);
    pods_reconcile(n);
    node_pods_wake(n);
    hostports_tell(n); /* when they have been looked at */
}

static void read_state(struct node *n)
{
    static const struct runtime_state_fns fns = {state_pod, state_container};
    bool alone = !cache_synced(n->pods_cache);
    if (node_private(n)->reading || (alone && (node_private(n)->recovered != RECOVERED_NOTHING || !static_pods_any(n))))
        return; /* orphans can be told from pods only once the API's list is known */
    node_private(n)->reading = true;
    node_private(n)->last_read = alone ? READ_STATIC_PODS : READ_ALL_PODS;
    pods_reading_state(n);
    n->runtime->ops->state(n->runtime->self, &fns, state_done, n);
}

static void on_connected(void *ctx)
{
    struct node *n = ctx;
    node_private(n)->recovered = RECOVERED_NOTHING;
    node_private(n)->reading = false;
    actions_runtime_lost(n->actions);
    server_exec_exited(n->server, 0, NULL);
    cri_exec_exited(n->cri, 0, NULL);
    network_lost(n->network);
    volume_space_refresh(n->volume_space);
    volume_copies_connected(n->volume_copies);
    replicas_connected(n->replicas);
    read_state(n);
}

void node_recover(struct node *n)
{
    if (!node_recovered(n))
        read_state(n);
}

static void look_at_machine(void *ctx)
{
    struct node *n = ctx;
    struct machine_reading reading = {0};
    int rc = machine_measure(n, &reading);
    loop_timer_set(n->loop, &node_private(n)->look, 1000 * json_path_i64(n->o.settings, "pods.eviction.monitoring_period_seconds", TICK_MS / 1000));
    n->pids = reading.usage.pids;
    deleted_volumes_sync(n->deleted_volumes);
    volume_keys_sync(n->volume_keys);
    if (rc == 0)
        volume_space_sync(n->volume_space, &reading.usage);
    if (rc == 0)
        eviction_sync(n->eviction, &reading.usage);
    else if (!node_private(n)->ticks)
        log_warn("cannot read the node's resource usage from /proc: %s", err_text(rc));
}

struct runtime_check *node_runtime_check(const struct node *n)
{
    return &node_private(n)->runtime_check;
}

struct host_findings *node_host_findings(const struct node *n)
{
    return &node_private(n)->host;
}

struct list *node_failures(const struct node *n)
{
    return &node_private(n)->failures;
}

static void on_tick(void *ctx)
{
    struct node *n = ctx;
    loop_timer_set(n->loop, &node_private(n)->tick, TICK_MS);
    if (node_recovered(n))
        pods_reconcile(n);
    plugins_sync(n->plugins);
    runtime_check_tick(n);
    if (++node_private(n)->ticks % TICKS_A_LOOK == 0)
        node_pods_wake(n);
    if (!node_recovered(n))
        node_recover(n);
}

/* ---- life ---- */

static const char *keep(struct node *n, const char *s)
{
    return arena_strdup(&node_private(n)->strings, s ? s : "");
}

static int copy_options(struct node *n, const struct node_options *o)
{
    n->o = *o;
    n->o.node_name = keep(n, o->node_name);
    n->o.cluster_domain = keep(n, o->cluster_domain ? o->cluster_domain : "cluster.local");
    n->o.search = keep(n, o->search);
    n->o.kernel_version = keep(n, o->kernel_version);
    n->o.os_image = keep(n, o->os_image);
    n->o.boot_id = keep(n, o->boot_id);
    n->o.machine_id = keep(n, o->machine_id);
    n->o.system_uuid = keep(n, o->system_uuid);
    n->o.version = keep(n, o->version);
    n->o.volumes_dir = keep(n, o->volumes_dir);
    if (!n->o.max_pods)
        n->o.max_pods = LIMIT_PODS_PER_NODE;
    if (!n->o.kubelet_port)
        n->o.kubelet_port = 10250;
    return node_private(n)->strings.failed ? -E_NOMEM : 0;
}

static void services_synced(void *ctx)
{
    node_pods_wake(ctx); /* pods wait for them: containers get their variables */
}

static int start_parts(struct node *n)
{
    static const struct cache_handlers services = {NULL, services_synced};
    char selector[320];
    int rc = events_new(n, &n->events);
    if (rc == 0)
        rc = qos_cgroups_new(n, &n->qos_cgroups);
    if (rc == 0)
        rc = hostports_new(n, &n->hostports);
    if (rc == 0)
        rc = machine_sampler_new(&n->sampler);
    if (rc == 0)
        rc = volume_manager_new(&n->volumes);
    if (rc == 0)
        rc = eviction_new(n, json_path(n->o.settings, "pods.eviction"), &n->eviction);
    if (rc == 0)
        rc = image_gc_new(n, json_path(n->o.settings, "pods.image_gc"), &n->image_gc);
    if (rc == 0)
        rc = sources_new(n, &n->sources);
    if (rc == 0)
        rc = disks_new(n, &n->disks);
    if (rc == 0)
        rc = deleted_volumes_new(n, disks_volumes(n->disks), &n->deleted_volumes);
    if (rc == 0)
        rc = actions_new(n, &n->actions);
    if (rc == 0)
        rc = plugins_new(n, &n->plugins);
    if (rc == 0)
        rc = pulls_new(n, json_get(n->o.settings, "images"), &n->pulls);
    if (rc == 0 && json_path_bool(n->o.settings, "images.share_layers", false))
        rc = layer_server_new(n, &n->layer_server);
    if (rc == 0)
        rc = cache_new(n->client, "/api/v1/services", NULL, NULL, &n->services);
    if (rc == 0)
        rc = cache_index_add(n->services, "namespace", cache_index_namespace);
    if (rc == 0)
        rc = cache_listen(n->services, &services, n, &node_private(n)->services_listener);
    STR_MUST_FORMAT(selector, sizeof selector, "metadata.name=%s", n->o.node_name);
    if (rc == 0)
        rc = cache_new(n->client, "/api/v1/nodes", selector, NULL, &n->self);
    if (rc == 0)
        rc = offline_track(n->o.offline, n->services);
    if (rc == 0)
        rc = offline_track(n->o.offline, n->self);
    if (rc == 0)
        rc = volume_space_new(n, disks_volumes(n->disks), &n->volume_space);
    if (rc == 0) /* first, so that it sees a new volume before the others do */
        rc = volume_keys_new(n, &n->volume_keys);
    if (rc == 0)
        rc = volume_copies_new(n, &n->volume_copies);
    if (rc == 0)
        rc = volume_jobs_new(n, &n->volume_jobs);
    if (rc == 0)
        rc = replicas_new(n, &n->replicas);
    if (rc == 0)
        rc = cloud_new(n, &n->cloud);
    if (rc == 0)
        rc = network_new(n, &n->network);
    if (rc == 0)
        rc = policies_new(n, &n->policies);
    if (rc == 0)
        rc = routes_new(n, &n->routes);
    if (rc == 0)
        rc = path_checks_new(n, &n->path_checks);
    if (rc == 0)
        rc = silent_peers_new(n, &n->silent_peers);
    if (rc == 0)
        rc = pods_start(n);
    if (rc == 0)
        rc = static_pods_start(n);
    if (rc == 0)
        rc = node_images_new(n, &n->images);
    if (rc == 0)
        rc = registration_new(n, &n->registration);
    return rc;
}

int node_new(const struct node_options *o, struct node **ret_node, struct err *err)
{
    static const struct runtime_events events = {on_exited, on_pod_died, on_exec_exited,
                                                 on_connected, network_changed,
                                                 network_firewall_checked, host_features_checked};
    struct node *n = mem_zalloc(sizeof(struct node_private));
    if (!n)
        return err_set(err, E_NOMEM, "kubelet: out of memory");
    arena_init(&node_private(n)->strings, STRINGS_BYTES);
    list_init(&node_private(n)->removed);
    n->loop = o->loop;
    n->client = o->client;
    n->runtime = o->runtime;
    n->started_s = node_now_s(n);
    node_failures_init(n);
    loop_timer_init(&node_private(n)->tick, on_tick, n);
    loop_timer_init(&node_private(n)->look, look_at_machine, n);
    machine_memory_read(&n->memory);
    int rc = copy_options(n, o);
    n->o.listen_fd = -1;
    if (rc == 0)
        rc = start_parts(n);
    if (rc == 0 && o->listen_fd >= 0 && o->serving)
        rc = server_new(n, o->listen_fd, &n->server);
    if (rc < 0) {
        node_free(n);
        return err_set(err, -rc, "kubelet: %s", err_text(rc));
    }
    n->o.listen_fd = o->listen_fd;
    loop_timer_set(n->loop, &node_private(n)->tick, TICK_MS);
    look_at_machine(n);
    events_node(n, "Normal", "Starting", "Starting kubelet.");
    if (n->o.memory_bytes && !limits_allocatable(n, STR("memory")))
        events_node(n, "Warning", "InvalidAllocatable", "No memory is allocatable to pods: lower pods.system_reserved.memory, "
                    "pods.eviction.hard or the number of huge pages in keelson.yaml");
    n->runtime->ops->listen(n->runtime->self, &events, n);
    *ret_node = n;
    return 0;
}

static void free_pods(struct node *n)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        map_remove(&n->pods, key);
        pods_free(value);
    }
    map_done(&n->pods, NULL);
    struct pod *p, *next;
    LIST_EACH_SAFE (p, next, &node_private(n)->removed, gone_link)
        pods_free(p);
}

void node_free(struct node *n)
{
    if (!n)
        return;
    loop_timer_cancel(n->loop, &node_private(n)->tick);
    loop_timer_cancel(n->loop, &node_private(n)->look);
    if (node_private(n)->shutdown.done)
        loop_timer_cancel(n->loop, &node_private(n)->shutdown.timer);
    volume_jobs_free(n->volume_jobs);
    n->volume_jobs = NULL;
    qos_cgroups_free(n->qos_cgroups);
    topology_free(n->topology);
    hostports_free(n->hostports);
    machine_sampler_free(n->sampler);
    cri_free(n->cri);
    csi_free(n);
    plugins_free(n->plugins);
    pulls_free(n->pulls);
    layer_server_free(n->layer_server);
    server_free(n->server);
    if (node_private(n)->pods_listener)
        cache_unlisten(node_private(n)->pods_listener);
    if (node_private(n)->services_listener)
        cache_unlisten(node_private(n)->services_listener);
    if (node_private(n)->removed.next)
        free_pods(n);
    volume_manager_free(n->volumes);
    node_failures_done(n);
    registration_free(n->registration);
    cloud_free(n->cloud);
    node_images_free(n->images);
    eviction_free(n->eviction);
    image_gc_free(n->image_gc);
    actions_free(n->actions);
    sources_free(n->sources);
    replicas_free(n->replicas);
    n->replicas = NULL;
    volume_copies_free(n->volume_copies);
    volume_keys_free(n->volume_keys);
    volume_space_free(n->volume_space);
    deleted_volumes_free(n->deleted_volumes);
    disks_free(n->disks);
    events_free(n->events);
    op_metrics_free(n->op_metrics);
    policies_free(n->policies);
    silent_peers_free(n->silent_peers);
    path_checks_free(n->path_checks);
    routes_free(n->routes);
    network_free(n->network);
    if (n->pods_cache)
        cache_free(n->pods_cache);
    if (n->services)
        cache_free(n->services);
    if (n->self)
        cache_free(n->self);
    mem_free(node_private(n)->host.text);
    arena_done(&node_private(n)->strings);
    mem_free(n);
}

void node_count(const struct node *n, struct node_counts *ret_counts)
{
    struct map_iter it;
    struct str key;
    void *value;
    struct node_counts counts = {.registered = registration_done(n->registration),
                                 .runtime_up = node_ready(n)};
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        counts.pods++;
        counts.running += pod_any_running(value);
    }
    *ret_counts = counts;
}
