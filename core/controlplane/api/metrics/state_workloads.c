/* Metric families of workloads, autoscalers and PodDisruptionBudgets. See state.h. */
#include "controlplane/api/metrics/state.h"

#include "controlplane/api/server.h"
#include "lib/codec/cron.h"
#include "lib/codec/time.h"

#define GENERATION FAMILY("metadata_generation", state_count, "metadata.generation")
#define GENERATIONS \
    GENERATION, FAMILY("status_observed_generation", state_count, "status.observedGeneration")
#define OWNERS FAMILY("owner", state_owners, "metadata.ownerReferences")
#define REPLICAS                                                                      \
    FAMILY("status_replicas", state_count, "status.replicas"),                        \
        FAMILY("status_replicas_available", state_count, "status.availableReplicas"), \
        FAMILY("status_replicas_ready", state_count, "status.readyReplicas"),         \
        FAMILY("status_replicas_updated", state_count, "status.updatedReplicas")
#define REPLICA_SET                                                                          \
    GENERATIONS, OWNERS, FAMILY("spec_replicas", state_number, "spec.replicas"),             \
        FAMILY("status_replicas", state_count, "status.replicas"),                           \
        FAMILY("status_fully_labeled_replicas", state_count, "status.fullyLabeledReplicas"), \
        FAMILY("status_ready_replicas", state_count, "status.readyReplicas")

/* A number, or a percentage of the replicas: a surge is rounded up, the unavailable down. */
static void of_replicas(const struct state_item *at, const struct json *value)
{
    struct str text = json_str(value);
    int64_t percent;
    if (!text.n || str_to_i64(str_make(text.p, text.n - 1), &percent) < 0 || percent > INT32_MAX) {
        state_number(at, value);
        return;
    }
    int64_t hundredths = percent * json_path_i64(at->object, "spec.replicas", 0);
    int64_t pods = (hundredths + (str_is(value->key, "maxSurge") ? 99 : 0)) / 100;
    state_sample(at, (double)pods);
}

const struct state_family state_deployments[] = {
    GENERATIONS,
    OWNERS,
    REPLICAS,
    FAMILY("status_replicas_unavailable", state_count, "status.unavailableReplicas"),
    FAMILY("status_condition", state_one_of, "status", "reason=reason condition=type",
           "status.conditions", "status" STATE_TRUTH),
    FAMILY("spec_replicas", state_number, "spec.replicas"),
    FAMILY("spec_paused", state_count, "spec.paused"),
    FAMILY("spec_strategy_rollingupdate_max_unavailable", of_replicas,
           "spec.strategy.rollingUpdate.maxUnavailable"),
    FAMILY("spec_strategy_rollingupdate_max_surge", of_replicas,
           "spec.strategy.rollingUpdate.maxSurge"),
    {0},
};

const struct state_family state_replica_sets[] = {REPLICA_SET, {0}};

const struct state_family state_replication_controllers[] = {
    REPLICA_SET,
    FAMILY("status_available_replicas", state_count, "status.availableReplicas"),
    {0},
};

const struct state_family state_stateful_sets[] = {
    GENERATIONS,
    REPLICAS,
    FAMILY("replicas", state_number, "spec.replicas"),
    FAMILY("deletion_timestamp", state_time, "metadata.deletionTimestamp"),
    FAMILY("ordinals_start", state_number, "spec.ordinals.start"),
    FAMILY("status_replicas_current", state_count, "status.currentReplicas"),
    FAMILY("status_current_revision", state_info, "", "revision=status.currentRevision"),
    FAMILY("status_update_revision", state_info, "", "revision=status.updateRevision"),
    FAMILY("persistentvolumeclaim_retention_policy", state_info, "",
           "when_deleted=spec.persistentVolumeClaimRetentionPolicy.whenDeleted "
           "when_scaled=spec.persistentVolumeClaimRetentionPolicy.whenScaled"),
    {0},
};

const struct state_family state_daemon_sets[] = {
    GENERATIONS,
    FAMILY("status_current_number_scheduled", state_count, "status.currentNumberScheduled"),
    FAMILY("status_desired_number_scheduled", state_count, "status.desiredNumberScheduled"),
    FAMILY("status_updated_number_scheduled", state_count, "status.updatedNumberScheduled"),
    FAMILY("status_number_available", state_count, "status.numberAvailable"),
    FAMILY("status_number_misscheduled", state_count, "status.numberMisscheduled"),
    FAMILY("status_number_ready", state_count, "status.numberReady"),
    FAMILY("status_number_unavailable", state_count, "status.numberUnavailable"),
    {0},
};

/* Of a job that has failed for one of the row's reasons, which; else how many pods have failed. */
static void failures(const struct state_item *at, const struct json *count)
{
    const struct json *reason = state_find(at, STR("status.conditions.?Failed.reason"));
    if (json_i64(count, 0) && json_str(reason).n && strstr(at->family->states, json_cstr(reason)))
        state_one_of(at, reason);
    else
        state_count(at, count);
}

const struct state_family state_jobs[] = {
    OWNERS,
    FAMILY("info", state_info, ""),
    FAMILY("spec_parallelism", state_number, "spec.parallelism"),
    FAMILY("spec_completions", state_number, "spec.completions"),
    FAMILY("spec_active_deadline_seconds", state_number, "spec.activeDeadlineSeconds"),
    FAMILY("status_active", state_count, "status.active"),
    FAMILY("status_succeeded", state_count, "status.succeeded"),
    FAMILY("status_failed", failures, "status.failed",
           .states = "reason BackoffLimitExceeded DeadlineExceeded Evicted"),
    FAMILY("status_start_time", state_time, "status.startTime"),
    FAMILY("status_completion_time", state_time, "status.completionTime"),
    FAMILY("complete", state_one_of, "status.conditions.?Complete.status",
           .states = "condition" STATE_TRUTH),
    FAMILY("failed", state_one_of, "status.conditions.?Failed.status",
           .states = "condition" STATE_TRUTH),
    {0},
};

static void length(const struct state_item *at, const struct json *list)
{
    state_sample(at, json_count(list));
}

static void next_run(const struct state_item *at, const struct json *last)
{
    const struct zone_files *files = &at->object_scan->request->api->zones;
    const struct json *spec = json_get(at->object, "spec");
    struct str name = json_path_str(spec, "timeZone");
    struct arena *a = &at->object_scan->scratch;
    const struct zone *zone = NULL;
    struct err err = {0};
    struct cron cron;
    int64_t next_us;
    if (json_path_bool(spec, "suspend", false) ||
        (name.n && zone_find(files, a, name, &zone, &err) < 0))
        return;
    if (cron_parse(json_path_str(spec, "schedule"), files, a, &cron, &err) == 0 &&
        cron_next(&cron, time_text_ms(json_str(last), 0) * 1000, zone, &next_us) == 0)
        state_sample(at, (double)next_us / 1e6);
}

static void revision(const struct state_item *at, const struct json *object)
{
    (void)object;
    state_sample(at, (double)at->object_scan->revision);
}

const struct state_family state_cron_jobs[] = {
    FAMILY("info", state_info, "",
           "schedule=spec.schedule concurrency_policy=spec.concurrencyPolicy "
           "timezone=spec.timeZone|'local"),
    FAMILY("metadata_resource_version", revision, ""),
    FAMILY("next_schedule_time", next_run, "status.lastScheduleTime|metadata.creationTimestamp"),
    FAMILY("spec_suspend", state_count, "spec.suspend"),
    FAMILY("spec_starting_deadline_seconds", state_number, "spec.startingDeadlineSeconds"),
    FAMILY("spec_successful_job_history_limit", state_number, "spec.successfulJobsHistoryLimit"),
    FAMILY("spec_failed_job_history_limit", state_number, "spec.failedJobsHistoryLimit"),
    FAMILY("status_active", length, "status.active"),
    FAMILY("status_last_schedule_time", state_time, "status.lastScheduleTime"),
    FAMILY("status_last_successful_time", state_time, "status.lastSuccessfulTime"),
    {0},
};

/* The items are the members of a metric, of which one is its source. */
#define TARGET(name, list, place, type)                                                   \
    FAMILY(name, state_number, place,                                                     \
           "metric_name=name|metric.name container?=container metric_target_type='" type, \
           list " ")
#define TARGETS(name, list, part)                            \
    TARGET(name, list, part ".value", "value"),              \
        TARGET(name, list, part ".averageValue", "average"), \
        TARGET(name, list, part ".averageUtilization", "utilization")

const struct state_family state_autoscalers[] = {
    GENERATION,
    FAMILY("info", state_info, "",
           "scaletargetref_api_version?=spec.scaleTargetRef.apiVersion "
           "scaletargetref_kind=spec.scaleTargetRef.kind "
           "scaletargetref_name=spec.scaleTargetRef.name"),
    FAMILY("spec_max_replicas", state_count, "spec.maxReplicas"),
    FAMILY("spec_min_replicas", state_count, "spec.minReplicas"),
    TARGETS("spec_target_metric", "spec.metrics", "target"),
    TARGETS("status_target_metric", "status.currentMetrics", "current"),
    FAMILY("status_current_replicas", state_count, "status.currentReplicas"),
    FAMILY("status_desired_replicas", state_count, "status.desiredReplicas"),
    FAMILY("status_condition", state_one_of, "status", "condition=type", "status.conditions",
           "status" STATE_TRUTH),
    {0},
};

const struct state_family state_budgets[] = {
    FAMILY("status_current_healthy", state_count, "status.currentHealthy"),
    FAMILY("status_desired_healthy", state_count, "status.desiredHealthy"),
    FAMILY("status_pod_disruptions_allowed", state_count, "status.disruptionsAllowed"),
    FAMILY("status_expected_pods", state_count, "status.expectedPods"),
    FAMILY("status_observed_generation", state_count, "status.observedGeneration"),
    {0},
};
