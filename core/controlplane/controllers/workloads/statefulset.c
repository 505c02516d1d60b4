/*
 * StatefulSet: pods with names that stay, made and updated in order.
 *
 * OrderedReady: a pod is made only when all before it are available, and given up only when all that
 * stay are, the last first. Parallel: nobody waits for anybody. Either way an update replaces the last
 * first, as many at once as maxUnavailable lets be away.
 *
 * A pod of an old revision that never was ready, whose container does not start or crashes again and
 * again, or that belongs to an update that was given up, is replaced at once: nothing would ever make
 * it ready, and all others would wait for it. With Parallel, so is every unavailable pod of an old revision.
 *
 * Source: kubernetes.io, "StatefulSets".
 */
#include "controlplane/controllers/workloads/statefulset.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "kube/volume/storage.h"

#define REVISION_LABEL "controller-revision-hash"

enum { BURST = 500, PAUSE_S = 3 };

static bool is_member(const struct json *set, const struct object *pod)
{
    return stateful_ordinal(set, pod->name) >= 0;
}

static const struct workload_kind kind = {
    .group = "apps",
    .api_version = "apps/v1",
    .kind = "StatefulSet",
    .plural = "statefulsets",
    .collection = "/apis/apps/v1/statefulsets",
    .component = "statefulset-controller",
    .member = is_member,
};

/* ---- what is there ---- */

static int64_t partition(const struct stateful_pass *s)
{
    return s->first + json_path_i64(s->set, "spec.updateStrategy.rollingUpdate.partition", 0);
}

static bool rolling(const struct stateful_pass *s)
{
    return cstr_eq(json_path_cstr(s->set, "spec.updateStrategy.type"), "RollingUpdate");
}

/* Below the partition pods stay, and come back, as they were. */
static const struct ctl_item *revision_for(const struct stateful_pass *s, int64_t ordinal)
{
    return rolling(s) && ordinal < partition(s) ? s->current : s->update;
}

static bool parallel(const struct stateful_pass *s)
{
    return cstr_eq(json_path_cstr(s->set, "spec.podManagementPolicy"), "Parallel");
}

static bool never_ready(const struct json *pod)
{
    const struct json *ready = ctl_condition(pod, "Ready");
    return !ready || ctl_time(json_get(ready, "lastTransitionTime")) <= ctl_time(json_path(pod, "status.startTime")) + 1;
}

/* A container waits for something else than its turn: its image, its next start after a crash. */
static bool backs_off(const struct json *containers)
{
    for (struct json *c = json_first(containers); c; c = c->next) {
        const char *reason = json_path_cstr(c, "state.waiting.reason");
        if (reason[0] && !cstr_eq(reason, "ContainerCreating") && !cstr_eq(reason, "PodInitializing"))
            return true;
    }
    return false;
}

static bool stuck(const struct json *pod)
{
    return never_ready(pod) || backs_off(json_path(pod, "status.containerStatuses")) ||
           backs_off(json_path(pod, "status.initContainerStatuses"));
}

/* As if it stayed, so that the set's size has no part in it. */
static bool needs_mending(const struct stateful_pass *s, struct arena *a, const struct member *m)
{
    struct stateful_pass asking = {.ctl = s->ctl, .arena = a, .set = s->set, .object = s->object, .end = INT64_MAX};
    return stateful_mend(&asking, m);
}

static struct owned_pod_facts judge(void *ctx, struct arena *a, struct owned_pod *m, const struct ctl_item *item)
{
    const struct stateful_pass *s = ctx;
    const struct json *pod = item->tree;
    const char *revision = json_cstr(json_get(json_path(pod, "metadata.labels"), REVISION_LABEL));
    struct owned_pod_facts v = {.ordinal = stateful_ordinal(s->set, m->name)};
    bool standing = !item->object->deleting, ended = ctl_pod_finished(pod);
    bool ready = cstr_eq(json_path_cstr(pod, "status.phase"), "Running") && ctl_pod_ready(pod);
    bool available = ready && ctl_pod_available(pod, json_path_i64(s->set, "spec.minReadySeconds", 0), plan_now_s(s->plan), &v.wait_s);
    bool current = standing && cstr_eq(revision, s->current->object->name);
    bool updated = standing && cstr_eq(revision, s->update->object->name);
    bool needy = ended ? standing : needs_mending(s, a, &(struct member){*item, v.ordinal});
    v.facts = 1u << STATEFUL_MEMBER | standing << STATEFUL_STANDING | !(standing && available) << STATEFUL_SICK |
              needy << STATEFUL_NEEDY | ready << STATEFUL_READY | available << STATEFUL_AVAILABLE |
              current << STATEFUL_CURRENT | updated << STATEFUL_UPDATED;
    if (standing && !updated && !ended) {
        bool at_once = parallel(s) ? !available : !ready && (!current || stuck(pod));
        v.facts |= 1u << (at_once ? STATEFUL_HOPELESS : STATEFUL_OLD);
    }
    return v;
}

static int find_members(struct stateful_pass *s)
{
    static const char *const basis[] = {"spec.minReadySeconds", "spec.persistentVolumeClaimRetentionPolicy", NULL};
    const char *revisions = arena_printf(s->arena, "%s %s", s->current->object->name, s->update->object->name);
    const struct owned_pods_rules rules = {judge, s, basis, revisions, (1u << STATEFUL_READY) - 1};
    return revisions ? owned_pods_open(&s->ctl->workload, s->plan, s->set, &rules, &s->owned_pods) : -E_NOMEM;
}

/* ---- the pods that stay ---- */

static void recreate(struct stateful_pass *s, const struct member *m)
{
    bool failed = cstr_eq(json_path_cstr(m->item.tree, "status.phase"), "Failed");
    int64_t made_s = ctl_time(json_path(m->item.tree, "metadata.creationTimestamp"));
    if (workload_pauses(s->plan, made_s, PAUSE_S))
        return;
    stateful_delete(s, m->item.object);
    char *text = arena_printf(s->arena, "StatefulSet %s/%s is recreating %s Pod %s", s->object->namespace,
                              s->object->name, failed ? "failed" : "terminated", m->item.object->name);
    plan_event(s->plan, s->set, failed ? "Warning" : "Normal",
               failed ? "RecreatingFailedPod" : "RecreatingTerminatedPod", kind.component, text ? text : "");
}

/* Of the ordinals below end. */
static void settle(struct stateful_pass *s, int64_t end)
{
    int64_t n = s->first;
    for (int i = 0; i < BURST && workload_has_room(s->plan, i) && (n = owned_pods_first(s->owned_pods, STATEFUL_NEEDY, n, end)) >= 0; i++) {
        const struct member m = stateful_member(s, n++);
        if (ctl_pod_finished(m.item.tree))
            recreate(s, &m);
        else if (!stateful_mend(s, &m)) /* by a claim that it does not use, of which it is not told */
            owned_pods_touch(&s->ctl->workload, m.item.object);
    }
    n = rolling(s) ? partition(s) : end;
    for (int i = 0; i < BURST && (n = owned_pods_first(s->owned_pods, STATEFUL_HOPELESS, n, end)) >= 0; i++)
        stateful_delete(s, stateful_pod(s, n++));
}

/* Claims first, then the pods that use them. */
static void create_all(struct stateful_pass *s, int64_t *missing, size_t count)
{
    size_t ready = 0;
    for (size_t i = 0; i < count && workload_has_room(s->plan, (int64_t)ready); i++)
        if (stateful_claims(s, missing[i]))
            missing[ready++] = missing[i];
    plan_barrier(s->plan);
    for (size_t i = 0; i < ready && workload_has_room(s->plan, (int64_t)i); i++) {
        workload_pace(s->plan, (int64_t)i);
        stateful_create(s, missing[i], revision_for(s, missing[i]));
    }
}

/* False: something is not as it should be, and order demands to wait. */
static bool keep(struct stateful_pass *s, bool ordered)
{
    int64_t missing[BURST], sick = ordered ? owned_pods_first(s->owned_pods, STATEFUL_SICK, s->first, s->end) : -1;
    int64_t n = s->first, end = sick < 0 ? s->end : sick + 1;
    size_t count = 0;
    while (count < (ordered ? 1 : BURST) && (n = owned_pods_gap(s->owned_pods, STATEFUL_MEMBER, n, end)) >= 0)
        missing[count++] = n++;
    settle(s, ordered && count ? missing[0] : end);
    if (count)
        create_all(s, missing, count);
    return !ordered || (sick < 0 && count == 0);
}

/* ---- the pods beyond ---- */

static int64_t last_beyond(const struct stateful_pass *s, enum stateful_fact fact, int64_t below)
{
    int64_t n = owned_pods_last(s->owned_pods, fact, s->end, below);
    return n >= 0 ? n : owned_pods_last(s->owned_pods, fact, 0, below < s->first ? below : s->first);
}

/* The last first. An unhealthy one may go only when no pod before it is unhealthy too. */
static bool shrink(struct stateful_pass *s, bool ordered)
{
    int64_t n = INT64_MAX;
    for (int i = 0; i < BURST && (n = last_beyond(s, ordered ? STATEFUL_MEMBER : STATEFUL_STANDING, n)) >= 0; i++) {
        if (!workload_has_room(s->plan, i))
            return false;
        const struct member m = stateful_member(s, n);
        if (m.item.object->deleting ||
            (ordered && owned_pods_at(s->owned_pods, STATEFUL_SICK, n) && last_beyond(s, STATEFUL_SICK, n) >= 0))
            return false;
        stateful_mend(s, &m); /* who takes its claims along */
        plan_barrier(s->plan);
        stateful_delete(s, m.item.object);
        if (ordered)
            return false;
    }
    return true;
}

/* ---- another template ---- */

static void update(struct stateful_pass *s)
{
    const struct json *most = json_path(s->set, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t room = ctl_int_or_percent(most, s->end - s->first, false, 1);
    room = (room < 1 ? 1 : room) - (s->end - s->first);
    room += owned_pods_count(s->owned_pods, STATEFUL_MEMBER, s->first, s->end) - owned_pods_count(s->owned_pods, STATEFUL_SICK, s->first, s->end);
    for (int64_t i = 0, n = s->end; i < room && i < BURST && (n = owned_pods_last(s->owned_pods, STATEFUL_OLD, partition(s), n)) >= 0; i++)
        stateful_delete(s, stateful_pod(s, n));
}

/* ---- one pass ---- */

static bool in_use(void *ctx, const struct ctl_item *revision)
{
    const struct stateful_pass *s = ctx;
    char label[LABELS_VALUE];
    labels_value(label, s->object->namespace, STR(REVISION_LABEL), str_of(revision->object->name));
    return revision == s->current || revision == s->update || cache_index_count(s->ctl->workload.pods, "label", label);
}

static const struct ctl_item *find_current(const struct stateful_pass *s, const struct revisions *r)
{
    const char *name = json_path_cstr(s->set, "status.currentRevision");
    for (size_t i = 0; i < r->all.count; i++)
        if (cstr_eq(r->all.at[i].object->name, name))
            return &r->all.at[i];
    return r->latest;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct stateful_pass s = {.ctl = ctx, .arena = a, .plan = p};
    struct revisions revisions;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    s.object = cache_get(s.ctl->workload.owners, ns, name);
    s.set = object_json(s.object, a);
    if (!s.set)
        return s.object ? -E_NOMEM : 0;
    plan_report_failures(p, s.set, kind.component);
    rc = revisions_settle(&s.ctl->workload, s.ctl->revisions, p, s.set, "controller.kubernetes.io/hash", &revisions);
    if (rc < 0 || !revisions.latest)
        return rc;
    s.update = revisions.latest;
    s.current = find_current(&s, &revisions);
    s.first = json_path_i64(s.set, "spec.ordinals.start", 0);
    s.end = s.first + json_path_i64(s.set, "spec.replicas", 1);
    rc = find_members(&s);
    if (rc <= 0)
        return rc;
    stateful_status(&s);
    if (s.object->deleting)
        return 0;
    bool ordered = !parallel(&s);
    if (keep(&s, ordered) && shrink(&s, ordered) && rolling(&s))
        update(&s);
    revisions_trim(s.ctl->revisions, p, s.set, &revisions, false, in_use, &s);
    return 0;
}

static bool look_again(void *workload, struct object *pod)
{
    owned_pods_touch(workload, pod);
    workload_pod_changed(workload, NULL, pod);
    return true;
}

/* Each reconcile reads all claims of a pod, so their binding and status must not cause one. */
static bool same_ownership(const struct object *old, const struct object *new)
{
    if (!old || !new || old->deleting != new->deleting || !cstr_eq(old->uid, new->uid))
        return false;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *before = json_path(object_read(old, &a), "metadata.ownerReferences"),
                      *after = json_path(object_read(new, &a), "metadata.ownerReferences");
    return !a.failed && json_equal(before, after);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    const struct object *claim = new ? new : old;
    char key[LABELS_VALUE];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", claim->namespace, claim->name); /* the API bounds both */
    if (!same_ownership(old, new))
        cache_index_each(((struct workload *)unit)->pods, "claim", key, look_again, unit);
}

/* A pod of a former set of that name blocks the creation of its successor until it is gone. */
static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct workload *w = unit;
    char name[LABELS_VALUE];
    workload_pod_changed(w, old, new);
    const char *dash = new ? NULL : strrchr(old->name, '-');
    if (!dash || !str_copy(name, sizeof name, str_make(old->name, (size_t)(dash - old->name))))
        return;
    const struct object *set = cache_get(w->owners, old->namespace, name);
    if (set)
        controller_enqueue_object(w->unit.controller, set);
}

int statefulset_start(struct ctl *c)
{
    struct workload *w;
    int rc = workload_new(c, sizeof(struct stateful), "statefulset", &kind, reconcile, pod_changed, &w);
    if (rc < 0)
        return rc;
    struct stateful *s = (struct stateful *)w;
    rc = owned_pods_init(w);
    if (rc == 0)
        rc = cache_index_add(w->pods, "claim", storage_index_pod_claims);
    if (rc == 0)
        rc = cache_index_add(w->pods, "label", labels_index);
    if (rc == 0)
        rc = ctl_unit_listen(&w->unit, "/api/v1/persistentvolumeclaims", claim_changed, &s->claims);
    return rc < 0 ? rc : revisions_open(w, &s->revisions);
}
