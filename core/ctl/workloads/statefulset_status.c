/* Status of a StatefulSet: counts and revisions. */
#include "ctl/workloads/statefulset.h"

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
    int64_t ready = 0, available = 0, current = 0, updated = 0, wanted = json_path_i64(s->set, "spec.replicas", 1);
    const char *now = s->current->object->name, *next = s->update->object->name;

    for (size_t i = 0; i < s->count; i++) {
        const struct member *m = &s->members[i];
        ready += m->ready;
        available += m->available;
        current += !m->going && cstr_eq(m->revision, now);
        updated += !m->going && cstr_eq(m->revision, next);
    }
    bool complete = updated == wanted && ready == wanted && (int64_t)s->count == wanted;
    if (complete) {
        now = next;
        current = updated;
    }
    json_set_i64(a, status, "observedGeneration", json_path_i64(s->set, "metadata.generation", 0));
    json_set_i64(a, status, "replicas", (int64_t)s->count);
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
