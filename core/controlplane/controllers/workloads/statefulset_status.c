/* Status of a StatefulSet: counts and revisions. */
#include "controlplane/controllers/workloads/statefulset.h"

static void put(struct arena *a, struct json *status, const char *key, int64_t v)
{
    if (v)
        json_set_i64(a, status, key, v);
    else
        json_remove(status, key);
}

void stateful_status(struct stateful_pass *s)
{
    struct arena *a = s->arena;
    const struct json *before = json_clone(a, json_get(s->set, "status"));
    struct json *status = json_object_at(a, s->set, "status");
    const int64_t *counts = s->owned_pods->counts;
    int64_t ready = counts[STATEFUL_READY], available = counts[STATEFUL_AVAILABLE], current = counts[STATEFUL_CURRENT],
            updated = counts[STATEFUL_UPDATED], wanted = json_path_i64(s->set, "spec.replicas", 1);
    const char *now = s->current->object->name, *next = s->update->object->name;

    bool complete = updated == wanted && ready == wanted && counts[STATEFUL_MEMBER] == wanted;
    if (complete) {
        now = next;
        current = updated;
    }
    json_set_i64(a, status, "observedGeneration", json_path_i64(s->set, "metadata.generation", 0));
    json_set_i64(a, status, "replicas", counts[STATEFUL_MEMBER]);
    put(a, status, "readyReplicas", ready);
    json_set_i64(a, status, "availableReplicas", available);
    put(a, status, "currentReplicas", current);
    put(a, status, "updatedReplicas", updated);
    json_set_cstr(a, status, "currentRevision", now);
    json_set_cstr(a, status, "updateRevision", next);
    json_set_i64(a, status, "collisionCount", json_path_i64(status, "collisionCount", 0));
    char *path = ctl_object_path(a, "apps", "v1", "statefulsets", s->set, "status");
    if (path && !json_equal(before, status))
        plan_update(s->plan, path, s->set, s->ctl->workload.owners);
}
