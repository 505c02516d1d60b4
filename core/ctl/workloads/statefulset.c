/*
 * StatefulSet: pods with names that stay, made and updated in order.
 *
 * OrderedReady: a pod is made only when all before it are available, and given up only when all that
 * stay are, the last first. Parallel: nobody waits for anybody. Either way an update replaces the last
 * first, as many at once as maxUnavailable lets be away.
 *
 * A pod of an old revision that never was ready, whose container does not start or crashes again and
 * again, or that belongs to an update that was given up, is replaced at once: nothing would ever make
 * it ready, and all others would wait for it.
 *
 * Source: kubernetes.io, "StatefulSets".
 */
#include "ctl/workloads/statefulset.h"

#include <stdlib.h>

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

static int by_ordinal(const void *pa, const void *pb)
{
    const struct member *a = pa, *b = pb;
    return (a->ordinal > b->ordinal) - (a->ordinal < b->ordinal);
}

static struct member look(const struct stateful_pass *s, const struct ctl_item *item)
{
    const struct json *pod = item->tree, *labels = json_path(pod, "metadata.labels");
    int64_t min_ready = json_path_i64(s->set, "spec.minReadySeconds", 0), wait = 0;
    bool running = cstr_eq(json_path_cstr(pod, "status.phase"), "Running");
    struct member m = {
        .item = *item,
        .ordinal = stateful_ordinal(s->set, item->object->name),
        .revision = json_cstr(json_get(labels, "controller-revision-hash")),
        .ended = ctl_pod_finished(pod),
        .going = item->object->deleting,
        .ready = running && ctl_pod_ready(pod),
        .available = running && ctl_pod_available(pod, min_ready, plan_now_s(s->plan), &wait),
    };
    if (wait > 0)
        plan_requeue(s->plan, wait * 1000);
    return m;
}

static int find_members(struct stateful_pass *s)
{
    struct ctl_list pods;
    int rc = workload_claim(&s->ctl->workload, s->plan, s->set, &pods);
    if (rc < 0)
        return rc;
    s->members = arena_alloc(s->arena, (pods.count + 1) * sizeof *s->members);
    if (!s->members)
        return -E_NOMEM;
    for (size_t i = 0; i < pods.count; i++)
        s->members[s->count++] = look(s, &pods.at[i]);
    qsort(s->members, s->count, sizeof s->members[0], by_ordinal);
    return 0;
}

static bool stays(const struct stateful_pass *s, const struct member *m)
{
    return m->ordinal >= s->first && m->ordinal < s->end;
}

static bool healthy(const struct member *m)
{
    return m->available && !m->going;
}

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

static bool outdated(const struct stateful_pass *s, const struct member *m)
{
    return rolling(s) && m->ordinal >= partition(s) && !cstr_eq(m->revision, s->update->object->name);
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

static bool hopeless(const struct stateful_pass *s, const struct member *m)
{
    return outdated(s, m) && !m->going && !m->ready &&
           (never_ready(m->item.tree) || backs_off(json_path(m->item.tree, "status.containerStatuses")) ||
            backs_off(json_path(m->item.tree, "status.initContainerStatuses")) ||
            !cstr_eq(m->revision, s->current->object->name));
}

/* ---- the pods that stay ---- */

static void recreate(struct stateful_pass *s, const struct member *m)
{
    bool failed = cstr_eq(json_path_cstr(m->item.tree, "status.phase"), "Failed");
    int64_t made_s = ctl_time(json_path(m->item.tree, "metadata.creationTimestamp"));
    if (m->going || workload_pauses(s->plan, made_s, PAUSE_S))
        return;
    stateful_delete(s, m);
    char *text = arena_printf(s->arena, "StatefulSet %s/%s is recreating %s Pod %s", s->object->namespace,
                              s->object->name, failed ? "failed" : "terminated", m->item.object->name);
    plan_event(s->plan, s->set, failed ? "Warning" : "Normal",
               failed ? "RecreatingFailedPod" : "RecreatingTerminatedPod", kind.component, text ? text : "");
}

/* True: the next pods wait for this one. */
static bool settle(struct stateful_pass *s, const struct member *m)
{
    if (m->ended) {
        recreate(s, m);
        return true;
    }
    if (hopeless(s, m)) {
        stateful_delete(s, m);
        return true;
    }
    stateful_mend(s, m);
    return !healthy(m);
}

/* Claims first, then the pods that use them. */
static void create_all(struct stateful_pass *s, const int64_t *missing, size_t count)
{
    bool *ready = arena_alloc(s->arena, count + 1);
    for (size_t i = 0; i < count && ready; i++)
        ready[i] = stateful_claims(s, missing[i]);
    plan_barrier(s->plan);
    for (size_t i = 0; i < count && ready; i++) {
        workload_pace(s->plan, (int64_t)i);
        if (ready[i])
            stateful_create(s, missing[i], revision_for(s, missing[i]));
    }
}

/* False: something is not as it should be, and order demands to wait. */
static bool keep(struct stateful_pass *s, bool ordered)
{
    int64_t *missing = arena_alloc(s->arena, BURST * sizeof *missing);
    size_t count = 0, at = 0, most = ordered ? 1 : BURST;
    bool wait = false;
    while (at < s->count && s->members[at].ordinal < s->first)
        at++;
    for (int64_t n = s->first; n < s->end && missing && count < most && !(ordered && wait); n++) {
        if (at < s->count && s->members[at].ordinal == n)
            wait |= settle(s, &s->members[at++]);
        else
            missing[count++] = n;
    }
    if (count)
        create_all(s, missing, count);
    return !ordered || (!wait && count == 0);
}

/* ---- the pods beyond ---- */

/* The last first. An unhealthy one may go only when no pod before it is unhealthy too. */
static bool shrink(struct stateful_pass *s, bool ordered)
{
    const struct member *first_sick = NULL;
    for (size_t i = 0; i < s->count && !first_sick; i++)
        if (!stays(s, &s->members[i]) && !healthy(&s->members[i]))
            first_sick = &s->members[i];
    for (size_t i = s->count; i-- > 0;) {
        const struct member *m = &s->members[i];
        if (stays(s, m) || (m->going && !ordered))
            continue;
        if (m->going || (ordered && !healthy(m) && m != first_sick))
            return false;
        stateful_mend(s, m); /* who takes its claims along */
        plan_barrier(s->plan);
        stateful_delete(s, m);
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
    for (size_t i = 0; i < s->count; i++)
        room += stays(s, &s->members[i]) && healthy(&s->members[i]);
    for (size_t i = s->count; i-- > 0 && room > 0;) {
        const struct member *m = &s->members[i];
        if (!outdated(s, m) || m->going || m->ended || hopeless(s, m))
            continue;
        stateful_delete(s, m);
        room--;
    }
}

/* ---- one pass ---- */

static bool in_use(void *ctx, const struct ctl_item *revision)
{
    const struct stateful_pass *s = ctx;
    bool used = revision == s->current || revision == s->update;
    for (size_t i = 0; i < s->count && !used; i++)
        used = cstr_eq(s->members[i].revision, revision->object->name);
    return used;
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
    rc = revisions_settle(&s.ctl->workload, s.ctl->revisions, p, s.set, "controller.kubernetes.io/hash", &revisions);
    if (rc < 0 || !revisions.latest)
        return rc;
    s.update = revisions.latest;
    s.current = find_current(&s, &revisions);
    s.first = json_path_i64(s.set, "spec.ordinals.start", 0);
    s.end = s.first + json_path_i64(s.set, "spec.replicas", 1);
    rc = find_members(&s);
    if (rc < 0)
        return rc;
    stateful_status(&s);
    if (s.object->deleting)
        return 0;
    bool ordered = !cstr_eq(json_path_cstr(s.set, "spec.podManagementPolicy"), "Parallel");
    if (keep(&s, ordered) && shrink(&s, ordered))
        update(&s);
    revisions_trim(s.ctl->revisions, p, s.set, &revisions, in_use, &s);
    return 0;
}

int statefulset_start(struct ctl *c)
{
    struct workload *w;
    int rc = workload_new(c, sizeof(struct stateful), "statefulset", &kind, reconcile, NULL, &w);
    if (rc < 0)
        return rc;
    struct stateful *s = (struct stateful *)w;
    rc = ctl_unit_cache(&w->unit, "/api/v1/persistentvolumeclaims", &s->claims);
    return rc < 0 ? rc : revisions_open(w, &s->revisions);
}
