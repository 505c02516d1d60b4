/* /metrics and /metrics/probes of the kubelet, under upstream's metric names. */
#include "kube/client/cache.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/volumes/volumes.h"

static const char *const of_volumes[][2] = {
    {"kubelet_volume_stats_capacity_bytes", "Size of the volume."},
    {"kubelet_volume_stats_available_bytes", "Number of available bytes in the volume."},
    {"kubelet_volume_stats_used_bytes", "Number of used bytes in the volume."},
    {"kubelet_volume_stats_inodes", "Maximum number of inodes in the volume."},
    {"kubelet_volume_stats_inodes_free", "Number of free inodes in the volume."},
    {"kubelet_volume_stats_inodes_used", "Number of used inodes in the volume."},
    {"kubelet_volume_stats_health_status_abnormal",
     "1 if the CSI driver reports an abnormal condition."}};

enum { HEALTH = sizeof of_volumes / sizeof of_volumes[0] - 1 };

/* Each claim once, however many pods use it. Inline volumes have no claim to be named by. */
static void keep_distinct_claims(struct snapshot *s)
{
    struct map seen = {0};
    for (struct snapshot_claim **at = &s->claims, *c; (c = *at);) {
        struct str key = str_of(arena_printf(&s->a, "%s/%s", c->namespace, c->name));
        if (c->name[0] && (c->known || c->has_condition) && key.p && !map_has(&seen, key) &&
            map_set(&seen, key, NULL, NULL) == 0)
            at = &c->next;
        else
            *at = c->next;
    }
    map_done(&seen, NULL);
}

static void put_volumes(struct snapshot *s, struct buf *out)
{
    keep_distinct_claims(s);
    for (size_t i = 0; i < sizeof of_volumes / sizeof of_volumes[0]; i++) {
        snapshot_write_head(out, of_volumes[i][0], of_volumes[i][1]);
        for (const struct snapshot_claim *c = s->claims; c; c = c->next) {
            const struct runtime_room *r = &c->room;
            const long long values[] = {
                r->size_bytes, r->available_bytes, r->size_bytes - r->free_bytes,
                r->inodes,     r->inodes_free,     r->inodes - r->inodes_free,
                c->abnormal};
            if (i == HEALTH ? c->has_condition : c->known)
                buf_printf(out, "%s{namespace=\"%s\",persistentvolumeclaim=\"%s\"} %lld\n",
                           of_volumes[i][0], c->namespace, c->name, values[i]);
        }
    }
}

static void put_pods(struct node *n, struct buf *out)
{
    size_t pods = 0, running = 0, exited = 0, volumes = 0, mounted = 0;
    struct map_iter it;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, NULL, &value)) {
        const struct pod *p = value;
        pods += pod_any_running(p);
        for (size_t i = 0; i < p->container_count; i++) {
            running += container_running(p->containers[i]);
            exited += p->containers[i]->now.exited;
        }
        volumes += volumes_count(p);
        for (size_t i = 0; i < volumes_count(p); i++)
            mounted += volumes_at(p, i).ready;
    }
    snapshot_write_head(out, "kubelet_running_pods",
                        "Number of pods that have a running container.");
    buf_printf(out, "kubelet_running_pods %zu\n", pods);
    snapshot_write_head(out, "kubelet_running_containers", "Containers by state.");
    buf_printf(out, "kubelet_running_containers{container_state=\"running\"} %zu\n", running);
    buf_printf(out, "kubelet_running_containers{container_state=\"exited\"} %zu\n", exited);
    snapshot_write_head(out, "volume_manager_total_volumes",
                        "Number of volumes in the volume manager, desired and actual.");
    buf_printf(out, "volume_manager_total_volumes{state=\"desired_state_of_world\"} %zu\n",
               volumes);
    buf_printf(out, "volume_manager_total_volumes{state=\"actual_state_of_world\"} %zu\n", mounted);
}

static void put_ttl(struct buf *out, const char *name, const char *help, int64_t left_s)
{
    snapshot_write_head(out, name, help);
    buf_printf(out, "%s %lld\n", name, (long long)left_s);
}

/* A control plane node reports no expiry on its Node: both its certificates are issued together. */
static void put_certificates(struct node *n, struct buf *out)
{
    CLEANUP_ARENA struct arena a;
    struct cert_info client;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!n->o.identity || cert_parse(n->o.identity->cert_chain_pem, &client, NULL) < 0)
        return;
    const struct object *self = cache_get(node_self(n), "", n->o.node_name);
    const struct json *notes =
        self ? json_path(object_json(self, &a), "metadata.annotations") : NULL;
    const int64_t now_s = loop_realtime_ns(n->loop) / 1000000000;
    const int64_t serving_ms =
        time_text_ms(json_str(json_get(notes, NODE_SERVING_EXPIRY)), client.not_after_s * 1000);
    put_ttl(out, "kubelet_certificate_manager_client_ttl_seconds",
            "Seconds until the client certificate expires.", client.not_after_s - now_s);
    put_ttl(out, "kubelet_certificate_manager_server_ttl_seconds",
            "Seconds until the serving certificate expires.", serving_ms / 1000 - now_s);
}

void snapshot_write_kubelet(struct snapshot *s, struct buf *out)
{
    struct node *n = s->node;
    snapshot_write_head(out, "kubelet_node_name", "The node's name, as a constant 1.");
    buf_printf(out, "kubelet_node_name{node=\"%s\"} 1\n", n->o.node_name);
    snapshot_write_head(out, "kubernetes_build_info", "Build information, as a constant 1.");
    buf_printf(out, "kubernetes_build_info{git_version=\"%s\"} 1\n", n->o.version);
    snapshot_write_head(out, "process_start_time_seconds",
                        "Start time of the process since the Unix epoch in seconds.");
    buf_printf(out, "process_start_time_seconds %lld\n", (long long)n->started_s);
    put_pods(n, out);
    put_certificates(n, out);
    put_volumes(s, out);
    op_metrics_write(n->op_metrics, out);
}

static void put_probe(struct buf *out, const struct container *c, enum probe_kind kind)
{
    static const char *const kinds[] = {[PROBE_STARTUP] = "Startup",
                                        [PROBE_LIVENESS] = "Liveness",
                                        [PROBE_READINESS] = "Readiness"};
    static const char *const results[] = {
        [PROBE_PASSED] = "successful", [PROBE_FAILED] = "failed", [PROBE_UNKNOWN] = "unknown"};
    for (enum probe_result r = 0; r < PROBE_RESULTS; r++)
        if (probes_count(c, kind, r))
            buf_printf(out,
                       "prober_probe_total{container=\"%s\",namespace=\"%s\",pod=\"%s\",pod_uid=\"%"
                       "s\",probe_type=\"%s\",result=\"%s\"} %u\n",
                       c->name, c->pod->namespace, c->pod->name, c->pod->uid, kinds[kind],
                       results[r], probes_count(c, kind, r));
}

void snapshot_write_probes(struct snapshot *s, struct buf *out)
{
    struct map_iter it;
    void *value;
    snapshot_write_head(out, "prober_probe_total", "Probes by their result.");
    map_iter_init(&s->node->pods, &it);
    while (map_iter_next(&s->node->pods, &it, NULL, &value)) {
        const struct pod *p = value;
        for (size_t i = 0; i < p->container_count; i++)
            for (enum probe_kind kind = 0; kind < PROBE_KINDS; kind++)
                put_probe(out, p->containers[i], kind);
    }
}
