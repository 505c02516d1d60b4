/* Status of a Deployment: counts, conditions Available and Progressing, the progress deadline. */
#include "controlplane/controllers/workloads/deployment.h"
#include "lib/codec/condition.h"

static int64_t current_i64(const struct rollout *r, const char *path)
{
    return r->current ? set_i64(r->current, path) : 0;
}

bool rollout_complete(const struct rollout *r)
{
    return r->current && current_i64(r, "status.replicas") == r->replicas &&
           rollout_sum(r, "status.replicas") == r->replicas &&
           current_i64(r, "status.availableReplicas") >= r->replicas &&
           json_path_i64(r->tree, "status.observedGeneration", 0) >=
               json_path_i64(r->tree, "metadata.generation", 0);
}

static void put(struct arena *a, struct json *status, const char *key, int64_t v)
{
    if (v)
        json_set_i64(a, status, key, v < INT32_MAX ? v : INT32_MAX);
    else
        json_remove(status, key);
}

static bool set_condition(struct rollout *r, struct condition_update update)
{
    update.now = update.now ? update.now : plan_now_text(r->plan);
    update.other_time = CONDITION_UPDATE_TIME;
    return condition_set(r->arena, json_object_at(r->arena, r->tree, "status"), &update);
}

static void available_condition(struct rollout *r, int64_t available)
{
    bool enough = available >= r->replicas - r->max_unavailable;
    set_condition(r, (struct condition_update){
        .type = "Available", .status = condition_status(enough),
        .reason = enough ? "MinimumReplicasAvailable" : "MinimumReplicasUnavailable",
        .message = enough ? "Deployment has minimum availability." : "Deployment does not have minimum availability."});
}

/* ---- condition Progressing ---- */

enum { NO_DEADLINE = INT32_MAX };

/* Progress is told by lastUpdateTime, also when nothing else changes. */
static void set_progressing(struct rollout *r, const char *status, const char *reason, const char *message)
{
    set_condition(r, (struct condition_update){
        .type = "Progressing", .status = status, .reason = reason, .message = message, .refresh = true});
}

static int64_t deadline(const struct rollout *r)
{
    return json_path_i64(r->tree, "spec.progressDeadlineSeconds", NO_DEADLINE);
}

bool rollout_creating(struct rollout *r, const char *set_name)
{
    const char *failure = plan_failure(r->plan, "POST");
    if (!failure || deadline(r) == NO_DEADLINE)
        return failure;
    char *text = arena_printf(r->arena, "Failed to create new replica set \"%s\": %s", set_name, failure);
    char *path = ctl_object_path(r->arena, "apps", "v1", "deployments", r->tree, "status");
    const struct condition_update update = {
        .type = "Progressing", .status = "False", .reason = "ReplicaSetCreateError",
        .message = text};
    if (set_condition(r, update) && path)
        plan_update(r->plan, path, r->tree, r->ctl->deployments);
    return true;
}

void rollout_created(struct rollout *r, const char *set_name)
{
    if (deadline(r) != NO_DEADLINE)
        set_progressing(r, "True", "NewReplicaSetCreated",
                        arena_printf(r->arena, "Created new replica set \"%s\"", set_name));
}

/* More updated or available replicas, or fewer old ones, than the last status said. */
static bool progressed(const struct json *before, const struct json *now)
{
    int64_t updated = json_path_i64(now, "updatedReplicas", 0);
    int64_t old = json_path_i64(now, "replicas", 0) - updated;
    int64_t updated_before = json_path_i64(before, "updatedReplicas", 0);
    int64_t old_before = json_path_i64(before, "replicas", 0) - updated_before;
    return updated > updated_before || old < old_before ||
           json_path_i64(now, "readyReplicas", 0) > json_path_i64(before, "readyReplicas", 0) ||
           json_path_i64(now, "availableReplicas", 0) > json_path_i64(before, "availableReplicas", 0);
}

/* True: the roll-out stands still because somebody said so, or did until now. */
static bool paused(struct rollout *r, const char *reason)
{
    bool is_paused = json_path_bool(r->tree, "spec.paused", false), was = cstr_eq(reason, "DeploymentPaused");
    if (is_paused && !was && !cstr_eq(reason, "ProgressDeadlineExceeded"))
        set_progressing(r, "Unknown", "DeploymentPaused", "Deployment is paused");
    else if (!is_paused && was)
        set_progressing(r, "Unknown", "DeploymentResumed", "Deployment is resumed");
    return is_paused || was;
}

static void progressing_condition(struct rollout *r, const struct json *before, struct json *status, bool complete)
{
    struct arena *a = r->arena;
    const struct json *c = ctl_condition(r->tree, "Progressing");
    const char *reason = json_path_cstr(c, "reason");
    if (deadline(r) == NO_DEADLINE) {
        condition_remove(status, "Progressing");
        return;
    }
    if (paused(r, reason))
        return;
    /* A finished roll-out that lost a pod is not one that hangs. */
    bool over = cstr_eq(reason, "NewReplicaSetAvailable");
    if (over && json_path_i64(status, "replicas", 0) == json_path_i64(status, "updatedReplicas", 0))
        return;
    char *what = r->current ? arena_printf(a, "ReplicaSet \"%s\"", r->current->object->name)
                            : arena_printf(a, "Deployment \"%s\"", r->object->name);
    int64_t end = ctl_time(json_get(c, "lastUpdateTime")) + deadline(r), now = plan_now_s(r->plan);
    if (complete) {
        set_progressing(r, "True", "NewReplicaSetAvailable",
                        arena_printf(a, "%s has successfully progressed.", what ? what : ""));
    } else if (!c && r->current && !progressed(before, status)) {
        set_progressing(r, "True", "FoundNewReplicaSet",
                        arena_printf(a, "Found new replica set \"%s\"", r->current->object->name));
    } else if (!c || progressed(before, status)) {
        set_progressing(r, "True", "ReplicaSetUpdated", arena_printf(a, "%s is progressing.", what ? what : ""));
        plan_requeue(r->plan, (deadline(r) + 1) * 1000);
    } else if (!over && !cstr_eq(reason, "ProgressDeadlineExceeded")) {
        if (end < now)
            set_progressing(r, "False", "ProgressDeadlineExceeded",
                            arena_printf(a, "%s has timed out progressing.", what ? what : ""));
        else
            plan_requeue(r->plan, (end - now + 1) * 1000);
    }
}

/* ---- condition ReplicaFailure ---- */

/* What keeps a ReplicaSet from its pods: the current one's before that of others. */
static const struct json *find_failure(const struct rollout *r)
{
    const struct json *c =
        r->current ? ctl_condition(r->current->tree, "ReplicaFailure") : NULL;
    for (size_t i = 0; i < r->sets.count && !c; i++)
        c = ctl_condition(r->sets.at[i].tree, "ReplicaFailure");
    return c;
}

static void failure_condition(struct rollout *r, struct json *status)
{
    const struct json *failure = find_failure(r);
    if (!failure) {
        condition_remove(status, "ReplicaFailure");
        return;
    }
    set_condition(r, (struct condition_update){
        .type = "ReplicaFailure", .status = json_path_cstr(failure, "status"), .reason = json_path_cstr(failure, "reason"),
        .message = json_path_cstr(failure, "message"), .now = json_path_cstr(failure, "lastTransitionTime")});
}

void rollout_status(struct rollout *r)
{
    struct arena *a = r->arena;
    const struct json *before = json_clone(a, json_get(r->tree, "status"));
    struct json *status = json_object_at(a, r->tree, "status");
    int64_t all = rollout_sum(r, "status.replicas");
    int64_t available = rollout_sum(r, "status.availableReplicas");
    int64_t wanted = rollout_sum(r, "spec.replicas");

    if (r->waiting)
        return; /* the sets just changed: their next state brings the key back */
    put(a, status, "replicas", all);
    put(a, status, "updatedReplicas", current_i64(r, "status.replicas"));
    put(a, status, "readyReplicas", rollout_sum(r, "status.readyReplicas"));
    put(a, status, "availableReplicas", available);
    json_set_i64(a, status, "terminatingReplicas", rollout_sum(r, "status.terminatingReplicas"));
    put(a, status, "unavailableReplicas", wanted > available ? wanted - available : 0);
    json_set_i64(a, status, "observedGeneration", json_path_i64(r->tree, "metadata.generation", 0));
    available_condition(r, available);
    failure_condition(r, status);
    bool complete = r->current && current_i64(r, "status.replicas") == r->replicas &&
                    all == r->replicas && current_i64(r, "status.availableReplicas") >= r->replicas;
    progressing_condition(r, before, status, complete);
    char *path = ctl_object_path(a, "apps", "v1", "deployments", r->tree, "status");
    if (path && !json_equal(before, status))
        plan_update(r->plan, path, r->tree, r->ctl->deployments);
}
