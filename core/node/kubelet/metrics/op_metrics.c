/* See op_metrics.h. */
#include "node/kubelet/metrics/op_metrics.h"

#include "lib/base/metrics.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/collectors.h"
#include "node/kubelet/pod.h"

enum counted {
    OPERATIONS,
    ERRORS,
    DURATIONS,
    CONTAINERS,
    TERMINATIONS,
    PODS,
    POD_STARTS,
    EVICTIONS,
    CSI_CALLS,
    COUNTED
};

static const char *const by_operation[] = {"operation_type", NULL};
static const char *const by_kind[] = {"container_type", NULL};
static const char *const by_exit[] = {"container_type", "exit_code", "reason", NULL};
static const char *const by_signal[] = {"eviction_signal", NULL};
static const char *const by_call[] = {"driver_name", "grpc_status_code", "method_name", "migrated",
                                      NULL};
static const double seconds[] = {0.025, 0.05, 0.1, 0.25, 0.5, 1,   2, 5,
                                 10,    30,   60,  120,  300, 900, 0};

static const struct metric_spec specs[COUNTED] = {
    [OPERATIONS] = {"kubelet_runtime_operations_total", "Number of runtime operations by type.",
                    METRIC_COUNTER, by_operation, NULL},
    [ERRORS] = {"kubelet_runtime_operations_errors_total",
                "Number of runtime operation errors by type.", METRIC_COUNTER, by_operation, NULL},
    [DURATIONS] = {"kubelet_runtime_operations_duration_seconds",
                   "Duration of runtime operations in seconds.", METRIC_HISTOGRAM, by_operation,
                   seconds},
    [CONTAINERS] = {"kubelet_started_containers_total", "Number of containers started.",
                    METRIC_COUNTER, by_kind, NULL},
    [TERMINATIONS] = {"kubelet_terminated_containers_total", "Number of containers terminated.",
                      METRIC_COUNTER, by_exit, NULL},
    [PODS] = {"kubelet_started_pods_total", "Number of pods started.", METRIC_COUNTER, NULL, NULL},
    [POD_STARTS] = {"kubelet_pod_start_duration_seconds",
                    "Seconds from the kubelet seeing a pod to the pod running.", METRIC_HISTOGRAM,
                    NULL, seconds},
    [EVICTIONS] = {"kubelet_evictions", "Number of pod evictions by eviction signal.",
                   METRIC_COUNTER, by_signal, NULL},
    [CSI_CALLS] = {"csi_operations_seconds", "Duration of calls to CSI drivers in seconds.",
                   METRIC_HISTOGRAM, by_call, seconds},
};

struct op_metrics {
    struct metrics *registry;
    struct metric *all[COUNTED];
};

struct metrics *node_metrics_registry(struct node *n)
{
    if (!n->op_metrics)
        n->op_metrics = mem_zalloc(sizeof *n->op_metrics);
    struct op_metrics *t = n->op_metrics;
    return !t || (!t->registry && metrics_new(&t->registry) < 0) ? NULL : t->registry;
}

static struct metric *metric_of(struct node *n, enum counted which)
{
    if (!node_metrics_registry(n))
        return NULL;
    struct op_metrics *t = n->op_metrics;
    if (!t->all[which])
        t->all[which] = metrics_add(t->registry, &specs[which]);
    return t->all[which];
}

static void count_termination(const struct container *c, const char *kind)
{
    char code[12];
    STR_MUST_FORMAT(code, sizeof code, "%d", c->now.exit_code);
    const struct str labels[] = {str_of(kind), str_of(code), str_of(c->now.reason)};
    metric_add(metric_of(c->pod->node, TERMINATIONS), labels, 1);
}

void op_metrics_container(struct container *c, enum container_state next)
{
    static const char *const operations[CONTAINER_STATES] = {
        [CONTAINER_PULLING] = "pull_image",
        [CONTAINER_CREATING] = "start_container",
        [CONTAINER_STOPPING] = "stop_container"};
    static const char *const kinds[] = {[CONTAINER_INIT] = "init_container",
                                        [CONTAINER_SIDECAR] = "init_container",
                                        [CONTAINER_MAIN] = "container",
                                        [CONTAINER_EPHEMERAL] = "ephemeral_container"};
    struct node *n = c->pod->node;
    int64_t now = loop_now_ms(n->loop);
    if (next == c->state)
        return;
    if (operations[c->state]) {
        struct str name = str_of(operations[c->state]);
        metric_add(metric_of(n, OPERATIONS), &name, 1);
        metric_add(metric_of(n, ERRORS), &name,
                   next == CONTAINER_PULL_FAILED || next == CONTAINER_CREATE_FAILED);
        metric_observe(metric_of(n, DURATIONS), &name, (double)(now - c->entered_ms) / 1e3);
    }
    if (next == CONTAINER_CREATING)
        metric_add(metric_of(n, CONTAINERS), (struct str[]){str_of(kinds[c->kind])}, 1);
    if (next == CONTAINER_EXITED && c->now.reason && c->state != CONTAINER_IDLE &&
        c->state != CONTAINER_BACKOFF)
        count_termination(c, kinds[c->kind]);
    c->entered_ms = now;
}

void op_metrics_pod_running(struct pod *p)
{
    if (p->recovered)
        return;
    metric_add(metric_of(p->node, PODS), NULL, 1);
    metric_observe(metric_of(p->node, POD_STARTS), NULL,
                   (double)(loop_realtime_ns(p->node->loop) - p->seen_ns) / 1e9);
}

void op_metrics_eviction(struct node *n, const char *signal)
{
    metric_add(metric_of(n, EVICTIONS), (struct str[]){str_of(signal)}, 1);
}

void op_metrics_csi_call(struct node *n, const char *driver, const char *method, const char *status,
                         int64_t duration_ms)
{
    const struct str labels[] = {str_of(driver), str_of(status), str_of(method), STR("false")};
    metric_observe(metric_of(n, CSI_CALLS), labels, (double)duration_ms / 1e3);
}

void op_metrics_write(const struct op_metrics *t, struct buf *out)
{
    if (t && t->registry)
        metrics_write(t->registry, out);
}

void op_metrics_free(struct op_metrics *t)
{
    if (t)
        metrics_free(t->registry);
    mem_free(t);
}
