/* The pod's part of its status: phase, conditions, addresses. See status.h. */
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/containers.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/cloud.h"
#include "node/kubelet/status/status_int.h"
#include "node/kubelet/volumes/volumes.h"

enum { GATES_MESSAGE_BYTES = 4096 };

const char *status_condition_name(enum status_condition c)
{
    static const char *const names[CONDITIONS] = {
        [CONDITION_READY_TO_START] = "PodReadyToStartContainers",
        [CONDITION_INITIALIZED] = "Initialized",
        [CONDITION_READY] = "Ready",
        [CONDITION_CONTAINERS_READY] = "ContainersReady",
        [CONDITION_SCHEDULED] = "PodScheduled",
        [CONDITION_RESIZE_PENDING] = "PodResizePending",
        [CONDITION_RESIZING] = "PodResizeInProgress",
        [CONDITION_DISRUPTED] = "DisruptionTarget",
        [CONDITION_RESTARTING] = "AllContainersRestarting",
    };
    return names[c];
}

/* upstream's getPhase */
const char *status_phase(struct step *s)
{
    const struct pod *p = s->pod;
    size_t waiting = 0, running = 0, stopped = 0, succeeded = 0;
    if (p->phase && pod_any_running(p) && str_is(json_path_str(s->tree, "status.phase"), "Running"))
        return "Running"; /* a final phase tells controllers that its successor may begin */
    if (p->phase)
        return p->phase;
    if (!p->initialized && p->init_count)
        return "Pending";
    for (size_t i = p->init_count; i < p->main_end; i++) {
        const struct container *c = p->containers[i];
        if (c->state == CONTAINER_EXITED) {
            stopped++;
            succeeded += c->now.exit_code == 0;
        } else if (container_waiting(c) || c->state == CONTAINER_CREATING) {
            if (c->now.exited || c->last.exited)
                stopped++;
            else
                waiting++;
        } else {
            running++;
        }
    }
    if (waiting)
        return "Pending";
    if (running || stopped == 0)
        return running ? "Running" : "Pending";
    if (containers_any_to_run(s) || pod_any_running(p)) /* sidecars stop first */
        return "Running";
    return succeeded == stopped ? "Succeeded" : "Failed";
}

/* ---- conditions ---- */

struct verdict {
    bool status;
    const char *reason, *message; /* "" for none */
};

static void put_condition(struct step *s, struct json *status, enum status_condition which, struct verdict v)
{
    struct pod *p = s->pod;
    char text[TIME_TEXT];
    const enum condition_value value = v.status ? CONDITION_TRUE : CONDITION_FALSE;
    if (p->status->conditions[which].value != value) {
        p->status->conditions[which].value = value;
        p->status->conditions[which].since_ns = loop_realtime_ns(p->node->loop);
    }
    time_format(p->status->conditions[which].since_ns / 1000, text);
    const struct condition_update update = {
        .type = status_condition_name(which), .status = condition_status(v.status),
        .reason = v.reason, .message = v.message,
        .generation = json_path_i64(s->tree, "metadata.generation", 0), .now = text,
        .other_time = CONDITION_NULL_PROBE_TIME, .null_if_empty = true};
    condition_set(s->a, status, &update);
}

static const char *named(struct step *s, const char *what, bool init, size_t *ret_count)
{
    struct pod *p = s->pod;
    struct buf list CLEANUP_BUF = {.max_bytes = LIMIT_BODY_BYTES};
    size_t count = 0;
    for (size_t i = 0; i < p->main_end; i++) {
        const struct container *c = p->containers[i];
        bool bad = init ? i < p->init_count &&
                              (c->kind == CONTAINER_SIDECAR ? !probes_started(c)
                                                            : !(c->state == CONTAINER_EXITED && c->now.exit_code == 0))
                        : c->kind != CONTAINER_INIT && !probes_ready(c);
        if (!bad)
            continue;
        buf_puts(&list, count ? " " : "");
        buf_puts(&list, c->name);
        count++;
    }
    *ret_count = count;
    s->a->failed |= list.failed;
    return count ? arena_printf(s->a, "containers with %s status: [%s]", what, buf_cstr(&list))
                 : "";
}

static struct verdict initialized(struct step *s)
{
    struct pod *p = s->pod;
    size_t count;
    const char *message = named(s, "incomplete", true, &count);
    if (p->phase && cstr_eq(p->phase, "Succeeded"))
        return (struct verdict){true, "PodCompleted", ""};
    if (p->initialized || p->init_count == 0 || count == 0)
        return (struct verdict){true, "", ""};
    return (struct verdict){false, "ContainersNotInitialized", message};
}

static struct verdict containers_ready(struct step *s, const char *phase)
{
    size_t count;
    const char *message = named(s, "unready", false, &count);
    if (cstr_eq(phase, "Succeeded"))
        return (struct verdict){false, "PodCompleted", ""};
    if (cstr_eq(phase, "Failed"))
        return (struct verdict){false, "PodFailed", ""};
    if (count == 0)
        return (struct verdict){true, "", ""};
    return (struct verdict){false, "ContainersNotReady", message};
}

static struct verdict ready(struct step *s, struct verdict containers)
{
    if (!containers.status)
        return containers;
    CLEANUP_JSON_LIST_INDEX struct json_list_index conditions =
        json_list_index_of(json_path(s->tree, "status.conditions"), "type");
    struct buf text CLEANUP_BUF = {.max_bytes = LIMIT_BODY_BYTES};
    for (struct json *g = json_first(json_get(s->spec, "readinessGates")); g && buf_len(&text) < GATES_MESSAGE_BYTES; g = g->next) {
        const char *type = json_path_cstr(g, "conditionType"), *comma = buf_len(&text) ? ", " : "";
        const struct json *condition = json_list_index_get(&conditions, str_of(type));
        const char *value = json_path_cstr(condition, "status");
        if (!condition)
            buf_printf(&text, "%scorresponding condition of pod readiness gate \"%s\" does not exist.", comma, type);
        else if (!cstr_eq(value, "True"))
            buf_printf(&text, "%sthe status of pod readiness gate \"%s\" is not \"True\", but %.63s", comma, type, value);
    }
    if (!buf_len(&text) && !text.failed)
        return containers;
    const char *message = arena_strdup(s->a, buf_cstr(&text));
    return (struct verdict){false, "ReadinessGatesNotReady", message ? message : ""};
}

static const struct json *shown_condition(struct step *s, enum status_condition which)
{
    return condition_find(s->tree, status_condition_name(which));
}

/* A list that merges by key keeps what is not taken out by name. */
static void drop_condition(struct step *s, struct json *status, enum status_condition which)
{
    s->pod->status->conditions[which].value = CONDITION_UNSET;
    if (!shown_condition(s, which))
        return;
    struct json *drop = json_append(s->a, json_get(status, "conditions"), json_new(s->a, JSON_OBJECT));
    json_set_cstr(s->a, drop, "type", status_condition_name(which));
    json_set_cstr(s->a, drop, "$patch", "delete");
}

/* It is there only as long as it is true. */
static void put_resize(struct step *s, struct json *status, enum status_condition which, bool holds)
{
    static const char *const reasons[RESIZE_STATES] = {[RESIZE_DEFERRED] = "Deferred", [RESIZE_INFEASIBLE] = "Infeasible",
                                                       [RESIZE_IN_PROGRESS] = "", [RESIZE_ERROR] = "Error"};
    struct pod *p = s->pod;
    const struct resize_status r = resize_status(p);
    if (!p->phase && r.state != RESIZE_NONE && holds)
        put_condition(s, status, which, (struct verdict){true, reasons[r.state], r.message ? r.message : ""});
    else
        drop_condition(s, status, which);
}

static bool is_final(const char *phase)
{
    return cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed");
}

/* See put_reason. */
static void put_disruption(struct step *s, struct json *status, const char *phase)
{
    static const char reason[] = "TerminationByKubelet";
    if (is_final(phase) && s->pod->disrupted && s->pod->message)
        put_condition(s, status, CONDITION_DISRUPTED, (struct verdict){true, reason, s->pod->message});
    else if (!is_final(phase) && cstr_eq(json_path_cstr(shown_condition(s, CONDITION_DISRUPTED), "reason"), reason))
        drop_condition(s, status, CONDITION_DISRUPTED);
}

static void put_conditions(struct step *s, struct json *status, const char *phase)
{
    const struct verdict yes = {true, "", ""}, no = {false, "", ""};
    struct verdict containers = containers_ready(s, phase);
    const bool lacks_volume = !pod_any_running(s->pod) && volumes_any_failed(s->pod);
    put_condition(s, status, CONDITION_READY_TO_START, sandbox_is_running(s->pod) && !lacks_volume ? yes : no);
    put_condition(s, status, CONDITION_INITIALIZED, initialized(s));
    put_condition(s, status, CONDITION_READY, ready(s, containers));
    put_condition(s, status, CONDITION_CONTAINERS_READY, containers);
    put_condition(s, status, CONDITION_SCHEDULED, yes);
    put_resize(s, status, CONDITION_RESIZE_PENDING, resize_status(s->pod).state < RESIZE_IN_PROGRESS);
    put_resize(s, status, CONDITION_RESIZING, resize_status(s->pod).state >= RESIZE_IN_PROGRESS);
    if (s->pod->restarting || s->pod->status->conditions[CONDITION_RESTARTING].value != CONDITION_UNSET)
        put_condition(s, status, CONDITION_RESTARTING,
                      s->pod->restarting ? (struct verdict){true, "RestartAllContainersStarted", ""} : no);
    put_disruption(s, status, phase);
}

/* ---- addresses ---- */

static void put_list(struct step *s, struct json *status, const char *one, const char *all,
                     const struct net_addr *addrs, size_t count)
{
    char text[NET_ADDR_TEXT];
    if (count == 0)
        return;
    json_set_cstr(s->a, status, one, net_addr_format(&addrs[0], false, text));
    struct json *list = json_array_at(s->a, status, all);
    for (size_t i = 0; i < count; i++)
        if (network_first_of_family(addrs, i))
            json_set_cstr(s->a, json_append(s->a, list, json_new(s->a, JSON_OBJECT)), "ip",
                          net_addr_format(&addrs[i], false, text));
}

static void put_text(struct arena *a, struct json *o, const char *key, const char *text)
{
    if (text && text[0])
        json_set_cstr(a, o, key, text);
}

/* As upstream, why a pod is terminated is reported only with its final phase: if the kubelet or the
 * machine restarts before that, the pod goes on. Release 0.1.0 reported it earlier, so a pod that
 * has outlived its termination may still have such a reason. */
static void put_reason(struct step *s, struct json *status, const char *phase)
{
    const struct str shown = json_path_str(s->tree, "status.reason");
    if (is_final(phase)) {
        put_text(s->a, status, "reason", s->pod->reason);
        put_text(s->a, status, "message", s->pod->message);
    } else if (str_is(shown, "Terminated") || str_is(shown, "Evicted") || str_is(shown, "Preempting")) {
        json_set(s->a, status, "reason", json_new(s->a, JSON_NULL));
        json_set(s->a, status, "message", json_new(s->a, JSON_NULL));
    }
}

struct json *status_build(struct step *s)
{
    struct pod *p = s->pod;
    const struct pod_addrs host = cloud_host_ips(p->node);
    struct json *status = json_new(s->a, JSON_OBJECT);
    char text[TIME_TEXT];
    int64_t generation = json_path_i64(s->tree, "metadata.generation", 0);
    const char *phase = status_phase(s);
    if (generation > 0)
        json_set_i64(s->a, status, "observedGeneration", generation);
    json_set_cstr(s->a, status, "phase", phase);
    put_reason(s, status, phase);
    time_format(p->seen_ns / 1000, text);
    json_set_cstr(s->a, status, "startTime", text);
    json_set_cstr(s->a, status, "qosClass", qos_name(qos_of(s->spec)));
    if (p->phase && !sandbox_ever_existed(p))
        return status; /* it was never begun here */
    put_conditions(s, status, phase);
    put_list(s, status, "hostIP", "hostIPs", host.at, host.count);
    if (sandbox_is_running(p) || p->phase || p->state >= POD_STOPPING)
        put_list(s, status, "podIP", "podIPs", network_pod_ips(p).at, network_pod_ips(p).count);
    status_put_containers(s, status);
    return status;
}
