/* Metric families of pods and their containers. See state.h. */
#include "controlplane/api/metrics/state.h"

#include "kube/volume/storage.h"

static void with_creator(const struct state_item *at, const struct json *owners)
{
    const struct json *o = json_first(owners);
    while (o && !json_path_bool(o, "controller", false))
        o = o->next;
    object_scan_label(at->object_scan, STR("created_by_kind"), json_path_str(o, "kind"));
    state_sample_with(at, "created_by_name", json_path_str(o, "name"), 1);
}

static void true_since(const struct state_item *at, const struct json *condition)
{
    if (str_is(json_path_str(condition, "status"), "True"))
        state_time(at, json_get(condition, "lastTransitionTime"));
}

static void when_false(const struct state_item *at, const struct json *status)
{
    if (str_is(json_str(status), "False"))
        state_sample(at, 1);
}

static void last_finish(const struct state_item *at, const struct json *statuses)
{
    const struct json *last = NULL;
    for (const struct json *s = json_first(statuses); s; s = s->next) {
        const struct json *finished = json_path(s, "state.terminated.finishedAt");
        if (str_cmp(json_str(finished), json_str(last)) > 0)
            last = finished;
    }
    state_time(at, last);
}

static void with_spec(const struct state_item *at, const struct json *containers)
{
    at->names->list = containers;
    const struct json *c = json_list_index_get(at->names, json_path_str(at->item, "name"));
    if (containers && str_is(containers->key, "initContainers"))
        object_scan_label(at->object_scan, STR("restart_policy"),
                          json_path_str(c, "restartPolicy"));
    state_sample_with(at, "image_spec", json_path_str(c, "image"), 1);
}

static void with_family(const struct state_item *at, const struct json *ip)
{
    state_sample_with(at, "ip_family", strchr(json_cstr(ip), ':') ? STR("6") : STR("4"), 1);
}

/* Sets the labels of a volume's claim; false: it has none. */
static bool label_claim(const struct state_item *at, const struct json *volume)
{
    struct str claim = storage_claim_name(&at->object_scan->scratch, at->object, volume);
    object_scan_label(at->object_scan, STR("persistentvolumeclaim"), claim);
    object_scan_label(at->object_scan, STR("ephemeral"),
                      json_get(volume, "ephemeral") ? STR("true") : STR("false"));
    return claim.n > 0;
}

static void with_claim(const struct state_item *at, const struct json *volume)
{
    if (label_claim(at, volume))
        state_sample(at, 1);
}

static void read_only(const struct state_item *at, const struct json *volume)
{
    if (label_claim(at, volume))
        state_count(at, json_path(volume, "persistentVolumeClaim.readOnly"));
}

#define NAMED "container=name"
#define REASON(name, place, statuses) \
    FAMILY(name, state_info, place, NAMED " reason=" place ".reason", statuses)
#define CONTAINERS(p, specs, statuses)                                                           \
    FAMILY(p "info", with_spec, "^" specs,                                                       \
           NAMED " image=image image_id=imageID container_id=containerID", statuses),            \
        FAMILY(p "resource_requests", state_resource, "", "container=<name node=^spec.nodeName", \
               specs " resources.requests"),                                                     \
        FAMILY(p "resource_limits", state_resource, "", "container=<name node=^spec.nodeName",   \
               specs " resources.limits"),                                                       \
        FAMILY(p "status_ready", state_count, "ready", NAMED, statuses),                         \
        FAMILY(p "status_restarts_total", state_count, "restartCount", NAMED, statuses),         \
        FAMILY(p "status_running", state_has, "state.running", NAMED, statuses),                 \
        FAMILY(p "status_terminated", state_has, "state.terminated", NAMED, statuses),           \
        FAMILY(p "status_waiting", state_has, "state.waiting", NAMED, statuses),                 \
        REASON(p "status_waiting_reason", "state.waiting", statuses),                            \
        REASON(p "status_terminated_reason", "state.terminated", statuses),                      \
        REASON(p "status_last_terminated_reason", "lastState.terminated", statuses)

const struct state_family state_pods[] = {
    FAMILY("info", with_creator, "metadata.ownerReferences",
           "host_ip=status.hostIP pod_ip=status.podIP node=spec.nodeName "
           "priority_class=spec.priorityClassName host_network=spec.hostNetwork|'false"),
    FAMILY("ips", with_family, "ip", "ip=ip", "status.podIPs"),
    FAMILY("owner", state_owners, "metadata.ownerReferences"),
    FAMILY("start_time", state_time, "status.startTime"),
    FAMILY("completion_time", last_finish, "status.containerStatuses"),
    FAMILY("deletion_timestamp", state_time, "metadata.deletionTimestamp"),
    FAMILY("restart_policy", state_info, "", "type=spec.restartPolicy"),
    FAMILY("service_account", state_info, "", "service_account=spec.serviceAccountName"),
    FAMILY("scheduler", state_info, "", "name=spec.schedulerName"),
    FAMILY("runtimeclass_name_info", state_info, "spec.runtimeClassName",
           "runtimeclass_name=spec.runtimeClassName"),
    FAMILY("overhead_cpu_cores", state_number, "spec.overhead.cpu"),
    FAMILY("overhead_memory_bytes", state_number, "spec.overhead.memory"),
    FAMILY("spec_volumes_persistentvolumeclaims_info", with_claim, "", "volume=name",
           "spec.volumes"),
    FAMILY("spec_volumes_persistentvolumeclaims_readonly", read_only, "", "volume=name",
           "spec.volumes"),
    FAMILY("status_phase", state_one_of, "status.phase",
           .states = "phase Pending Succeeded Failed Unknown Running"),
    FAMILY("status_qos_class", state_one_of, "status.qosClass",
           .states = "qos_class BestEffort Burstable Guaranteed"),
    FAMILY("status_reason", state_one_of, "status.reason|'",
           .states = "reason Evicted NodeAffinity NodeLost Shutdown UnexpectedAdmissionError"),
    FAMILY("status_ready", state_one_of, "status.conditions.?Ready.status",
           .states = "condition" STATE_TRUTH),
    FAMILY("status_scheduled", state_one_of, "status.conditions.?PodScheduled.status",
           .states = "condition" STATE_TRUTH),
    FAMILY("status_unschedulable", when_false, "status.conditions.?PodScheduled.status"),
    FAMILY("status_scheduled_time", true_since, "status.conditions.?PodScheduled"),
    FAMILY("status_initialized_time", true_since, "status.conditions.?Initialized"),
    FAMILY("status_container_ready_time", true_since, "status.conditions.?ContainersReady"),
    FAMILY("status_ready_time", true_since, "status.conditions.?Ready"),
    CONTAINERS("container_", "spec.containers", "status.containerStatuses"),
    CONTAINERS("init_container_", "spec.initContainers", "status.initContainerStatuses"),
    FAMILY("container_state_started", state_time,
           "state.running.startedAt|state.terminated.startedAt", NAMED, "status.containerStatuses"),
    FAMILY("container_status_last_terminated_exitcode", state_number,
           "lastState.terminated.exitCode", NAMED, "status.containerStatuses"),
    FAMILY("container_status_last_terminated_timestamp", state_time,
           "lastState.terminated.finishedAt", NAMED, "status.containerStatuses"),
    {0},
};
