/* Pods, and the objects that describe running pods, in a restore. See in_place_objects.h. */
#include "controlplane/store/backup/in_place_objects.h"
#include "kube/machine_api/restore_annotation.h"
#include "kube/object_restore/object.h"
#include "lib/codec/time.h"

enum { DEFAULT_GRACE_S = 30, GRACE_MAX_S = 365 * 24 * 3600 };

/* ---- owners ---- */

struct owner {
    const char *kind;
    const struct json *backup, *current; /* each may be NULL */
};

static bool take_resource(void *ctx, struct store_value *v)
{
    *(struct str *)ctx = store_key_resource(store_value_key(v));
    return false;
}

/* The owner that a current object refers to, and the backup's object of that name. A reference has
 * no resource name, so this tries each resource of its group. */
static struct owner find_owner(struct in_place_merge *m, const struct json *object,
                               const struct json *reference)
{
    struct arena *a = m->arena;
    const char *kind = json_path_cstr(reference, "kind"), *name = json_path_cstr(reference, "name");
    const char *const scopes[] = {in_place_namespace_of(object), ""};
    struct str group, version = json_path_str(reference, "apiVersion");
    if (!str_split(&version, '/', &group) || !version.p)
        group = STR("core");
    const char *from = arena_printf(a, "/" STR_FMT "/", STR_ARG(group));
    const char *end = arena_printf(a, "/" STR_FMT "0", STR_ARG(group));
    while (reference && !a->failed) {
        struct str resource = STR("");
        store_snapshot_range(m->snapshot, str_of(from), str_of(end), take_resource, &resource);
        const char *prefix = arena_str(a, resource).p;
        if (!resource.n || !prefix || strlen(prefix) != resource.n)
            break;
        for (size_t i = 0; i < 2; i++) {
            const struct str key = in_place_key(m, prefix, scopes[i], name);
            const struct json *found = in_place_current(m, key);
            if (found && json_equal(json_path(found, "metadata.uid"), json_get(reference, "uid")))
                return (struct owner){kind, in_place_backup(m, key), found};
        }
        from = arena_printf(a, "%.*s0", (int)resource.n - 1, prefix);
    }
    return (struct owner){.kind = kind};
}

void in_place_follow_owners(struct in_place_merge *m, struct json *object)
{
    for (struct json *r = json_first(json_path(object, "metadata.ownerReferences")); r;
         r = r->next) {
        const struct owner owner = find_owner(m, object, r);
        /* These two keep their current UIDs. */
        if (owner.backup && !cstr_eq(owner.kind, "Pod") && !cstr_eq(owner.kind, "ServiceAccount"))
            json_set_str(m->arena, r, "uid", json_path_str(owner.backup, "metadata.uid"));
    }
}

/* Whether the backup's object can take over the current one's dependents. */
static bool continues(const struct owner *o)
{
    return in_place_same(o->backup, o->current, "spec.selector") &&
           !in_place_is_deleting(o->backup);
}

/* The Deployment or CronJob that controls the object, by name; without objects if there is none. */
static struct owner find_parent(struct in_place_merge *m, const struct json *object)
{
    const struct json *reference = in_place_controller_of(object);
    const char *kind = json_path_cstr(reference, "kind");
    const char *prefix = cstr_eq(kind, "Deployment") ? "/apps/deployments/"
                         : cstr_eq(kind, "CronJob")  ? IN_PLACE_CRON_JOBS
                                                     : NULL;
    if (!prefix)
        return (struct owner){.kind = kind};
    const struct str key =
        in_place_key(m, prefix, in_place_namespace_of(object), json_path_cstr(reference, "name"));
    return (struct owner){kind, in_place_backup(m, key), in_place_current(m, key)};
}

/* Whether its current ReplicaSets or Jobs stay. A paused Deployment would not roll back. */
static bool keeps_children(const struct owner *parent)
{
    return continues(parent) && !in_place_is_deleting(parent->current) &&
           (!json_path_bool(parent->backup, "spec.paused", false) ||
            in_place_same(parent->backup, parent->current, "spec.template"));
}

static bool is_kept_child(struct in_place_merge *m, const struct json *object)
{
    const struct owner parent = find_parent(m, object);
    return keeps_children(&parent);
}

static struct json *keep_child(struct in_place_merge *m, const struct json *backup,
                               struct json *current)
{
    in_place_follow_owners(m, current);
    if (backup)
        in_place_copy(m, current, backup, "metadata", "uid");
    return current;
}

/* ---- workloads ---- */

/* The Deployment returns to the backup's template by its own strategy. */
struct json *in_place_merge_replica_set(struct in_place_merge *m, struct json *backup,
                                        struct json *current)
{
    if (is_kept_child(m, current))
        return keep_child(m, backup, current);
    if (!current && is_kept_child(m, backup)) {
        json_set_path(m->arena, backup, "spec.replicas", json_new_i64(m->arena, 0));
        json_remove(backup, "status");
        json_set_path(m->arena, backup, "status.replicas", json_new_i64(m->arena, 0));
    }
    return backup;
}

struct json *in_place_merge_job(struct in_place_merge *m, struct json *backup, struct json *current)
{
    if (is_kept_child(m, current))
        return keep_child(m, backup, current);
    if (!backup || (!current && is_kept_child(m, backup)))
        return NULL;
    if (in_place_same(backup, current, "metadata.uid") && !restore_job_has_finished(current))
        in_place_copy(m, backup, current, NULL, "status"); /* it counts the current pods */
    else if (!restore_job_has_finished(backup) && !in_place_is_doomed(m, backup))
        in_place_report(m, "Job", backup, "RunsAgain");
    return backup;
}

struct json *in_place_merge_cron_job(struct in_place_merge *m, struct json *backup,
                                     struct json *current)
{
    if (keeps_children(&(struct owner){.backup = backup, .current = current}))
        in_place_copy(m, backup, current, NULL, "status");
    else if (!json_path_bool(backup, "spec.suspend", false) && !in_place_is_doomed(m, backup))
        in_place_report(m, "CronJob", backup, "MayRunAgain");
    return backup;
}

/* No eviction until its controller has counted the current pods. */
struct json *in_place_merge_budget(struct in_place_merge *m, struct json *backup,
                                   struct json *current)
{
    if (current)
        in_place_copy(m, backup, current, "status", "disruptedPods");
    json_set_path(m->arena, backup, "status.disruptionsAllowed", json_new_i64(m->arena, 0));
    return backup;
}

/* Endpoints and EndpointSlices. The addresses in the backup may belong to other pods by now. */
struct json *in_place_merge_endpoints(struct in_place_merge *m, struct json *backup,
                                      struct json *current)
{
    if (backup && !restore_endpoints_are_generated(backup))
        return backup;
    const struct json *label =
        json_get(json_path(current, "metadata.labels"), "kubernetes.io/service-name");
    const char *service = label ? json_cstr(label) : json_path_cstr(current, "metadata.name");
    if (!restore_endpoints_are_generated(current) ||
        !in_place_backup(
            m, in_place_key(m, "/core/services/", in_place_namespace_of(current), service)))
        return NULL;
    return keep_child(m, backup, current);
}

/* Devices are allocated as they are now. */
struct json *in_place_merge_resource_claim(struct in_place_merge *m, struct json *backup,
                                           struct json *current)
{
    const struct str namespace =
        in_place_key(m, IN_PLACE_NAMESPACES, "", in_place_namespace_of(current));
    const bool in_use = json_count(json_path(current, "status.reservedFor")) ||
                        str_is(json_path_str(in_place_controller_of(current), "kind"), "Pod");
    if (in_use && map_has(&m->needed, namespace))
        return current;
    json_set(m->arena, backup, "status", json_new(m->arena, JSON_OBJECT));
    return backup;
}

/* ---- pods ---- */

static void set_deletion_time(struct in_place_merge *m, struct json *object, int64_t after_s)
{
    char time[TIME_TEXT];
    time_format((m->now_s + after_s) * 1000000, time);
    json_set_cstr(m->arena, json_get(object, "metadata"), "deletionTimestamp", time);
}

/* One that the backup lacks stays until its pods have stopped. */
struct json *in_place_merge_namespace(struct in_place_merge *m, struct json *backup,
                                      struct json *current)
{
    struct arena *a = m->arena;
    if (backup || !map_has(&m->needed, in_place_key_of(m, IN_PLACE_NAMESPACES, current)))
        return backup;
    set_deletion_time(m, current, 0);
    json_remove(json_get(current, "metadata"), "finalizers");
    json_append(a, json_set_path(a, current, "spec.finalizers", json_new(a, JSON_ARRAY)),
                json_new_cstr(a, "kubernetes"));
    json_set_path(a, current, "status.phase", json_new_cstr(a, "Terminating"));
    return current;
}

static bool has_finished(const struct json *pod)
{
    const struct str phase = json_path_str(pod, "status.phase");
    return str_is(phase, "Succeeded") || str_is(phase, "Failed");
}

static bool may_be_running(const struct json *pod)
{
    return json_path_str(pod, "spec.nodeName").n && !has_finished(pod);
}

static void terminate(struct in_place_merge *m, struct json *pod)
{
    struct json *metadata = json_get(pod, "metadata");
    int64_t grace_s = json_path_i64(pod, "spec.terminationGracePeriodSeconds", DEFAULT_GRACE_S);
    grace_s = grace_s < 1 ? 1 : grace_s > GRACE_MAX_S ? GRACE_MAX_S : grace_s;
    json_remove(metadata, "finalizers");
    json_set_cstr(m->arena, json_object_at(m->arena, metadata, "annotations"), RESTORE_ANNOTATION,
                  "true");
    if (!in_place_is_deleting(pod)) {
        set_deletion_time(m, pod, grace_s);
        json_set_i64(m->arena, metadata, "deletionGracePeriodSeconds", grace_s);
    }
}

/* What its controller will do to the pods of a workload that continues; NULL: nothing. */
static const char *change_of(const struct owner *w)
{
    const bool is_job = cstr_eq(w->kind, "Job");
    const char *size = is_job ? "spec.parallelism" : "spec.replicas";
    const int64_t replicas = json_path_i64(w->backup, size, 1);
    if (!continues(w) || !replicas || (is_job && json_path_bool(w->backup, "spec.suspend", false)))
        return "Stops";
    if (restore_workload_rolls(w->backup, w->current) ||
        !in_place_same(w->backup, w->current, "spec.ordinals"))
        return "Restarts";
    return replicas < json_path_i64(w->current, size, 1) ? "ScalesDown" : NULL;
}

/* Whether the restored state wants the current pod. *workload starts as the pod itself. */
static bool is_wanted(struct in_place_merge *m, struct json *pod, struct owner *workload)
{
    const struct json *backup = workload->backup;
    const struct owner owner = find_owner(m, pod, in_place_controller_of(pod));
    const struct owner parent = find_parent(m, owner.current);
    /* The garbage collector makes a pod's dependents follow it. */
    const bool follows_pod = owner.current && cstr_eq(owner.kind, "Pod");
    const bool controlled = follows_pod || continues(&owner) || keeps_children(&parent);
    if (!controlled && in_place_same(backup, pod, "metadata.uid") &&
        !(owner.current && in_place_same(backup, pod, "metadata.ownerReferences"))) {
        in_place_copy(m, pod, backup, "metadata", "labels");
        in_place_copy(m, pod, backup, "metadata", "ownerReferences");
        return true;
    }
    if (owner.current && !follows_pod)
        *workload = parent.current ? parent : owner;
    in_place_follow_owners(m, pod);
    if (controlled || !backup || in_place_controller_of(backup) || in_place_controller_of(pod))
        return controlled;
    return may_be_running(pod); /* nothing would create the backup's pod after this one */
}

/* Reports what becomes of its workload. */
static bool pod_continues(struct in_place_merge *m, const struct json *backup, struct json *pod,
                          const struct json *namespace)
{
    struct owner workload = {"Pod", backup, pod};
    const bool wanted =
        is_wanted(m, pod, &workload) && namespace && !in_place_is_deleting(namespace);
    if (has_finished(pod))
        return wanted;
    const bool stays = wanted && in_place_keep_claims(m, pod);
    const char *outcome = workload.current == pod ? stays ? NULL : "Stops"
                          : !wanted               ? "Stops"
                          : stays                 ? change_of(&workload)
                                                  : "Restarts";
    if (outcome && may_be_running(pod) && !in_place_is_deleting(pod))
        in_place_report(m, workload.kind, workload.current, outcome);
    return stays;
}

/* A pod of the backup whose name is free. A Job would count one with a finalizer again. */
static struct json *bring_back(struct in_place_merge *m, struct json *pod)
{
    if (!pod || in_place_is_doomed(m, pod))
        return NULL;
    if (in_place_controller_of(pod))
        return has_finished(pod) && !json_count(json_path(pod, "metadata.finalizers")) ? pod : NULL;
    if (has_finished(pod))
        return pod;
    if (!str_is(json_path_str(pod, "spec.restartPolicy"), "Always"))
        in_place_report(m, "Pod", pod, "RunsAgain");
    if (json_count(json_path(pod, "spec.resourceClaims"))) /* only the scheduler allocates */
        json_remove(json_get(pod, "spec"), "nodeName");
    struct json *status = json_new(m->arena, JSON_OBJECT); /* without its former address */
    json_set_cstr(m->arena, status, "phase", "Pending");
    in_place_copy(m, status, json_get(pod, "status"), NULL, "qosClass");
    json_set(m->arena, pod, "status", status);
    return pod;
}

struct json *in_place_merge_pod(struct in_place_merge *m, struct json *backup, struct json *current)
{
    if (!current)
        return bring_back(m, backup);
    const struct str namespace =
        in_place_key(m, IN_PLACE_NAMESPACES, "", in_place_namespace_of(current));
    if (!pod_continues(m, backup, current, in_place_backup(m, namespace))) {
        if (!may_be_running(current))
            return bring_back(m, backup);
        terminate(m, current);
    }
    in_place_need(m, namespace);
    if (backup && !in_place_controller_of(backup) && !in_place_is_deleting(backup) &&
        (in_place_is_deleting(current) || !in_place_same(backup, current, "metadata.uid")))
        in_place_report(m, "Pod", backup, "NameInUse");
    return current;
}
