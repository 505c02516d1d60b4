/*
 * DaemonSet: a pod on each node that its template selects and tolerates, replaced within
 * maxUnavailable, or maxSurge, when the template changes. Each pod is bound to its node by an affinity
 * to the node's name, through the scheduler.
 * Source: kubernetes.io, "DaemonSet", "Perform a Rolling Update on a DaemonSet".
 */
#include "controlplane/controllers/workloads/daemonset.h"

#include "lib/base/limits.h"

enum { BURST = 250, LOOKS = 500, FIRST_BACK_OFF_S = 1, LONGEST_BACK_OFF_S = 900 };

static const struct workload_kind kind = {
    .group = "apps",
    .api_version = "apps/v1",
    .kind = "DaemonSet",
    .plural = "daemonsets",
    .collection = "/apis/apps/v1/daemonsets",
    .component = "daemonset-controller",
};

struct pass {
    struct daemons *ctl;
    struct arena *arena;
    struct plan *plan;
    struct json *set;
    struct daemon_set *state;
    struct daemon_want want;
    int64_t creates;
};

/* ---- acts ---- */

static void bind_to_node(struct arena *a, struct json *spec, const char *node)
{
    struct json *affinity = json_object_at(a, json_object_at(a, spec, "affinity"), "nodeAffinity");
    struct json *required = json_new(a, JSON_OBJECT), *term = json_new(a, JSON_OBJECT), *field = json_new(a, JSON_OBJECT);
    json_set_cstr(a, field, "key", "metadata.name");
    json_set_cstr(a, field, "operator", "In");
    json_append(a, json_array_at(a, field, "values"), json_new_cstr(a, node));
    json_append(a, json_array_at(a, term, "matchFields"), field);
    json_append(a, json_array_at(a, required, "nodeSelectorTerms"), term);
    json_set(a, affinity, "requiredDuringSchedulingIgnoredDuringExecution", required);
}

static void create(struct pass *s, const char *node)
{
    struct arena *a = s->arena;
    if (!workload_has_room(s->plan, s->creates))
        return;
    struct json *pod = workload_pod(&s->ctl->workload, s->plan, s->set, json_path(s->set, "spec.template"));
    struct json *labels = json_object_at(a, json_get(pod, "metadata"), "labels"), *spec = json_get(pod, "spec");
    const struct json *notes = json_path(s->set, "metadata.annotations");
    const char *generation = json_cstr(json_get(notes, "deprecated.daemonset.template.generation"));
    json_set_cstr(a, labels, "controller-revision-hash", s->want.hash);
    if (generation[0])
        json_set_cstr(a, labels, "pod-template-generation", generation);
    daemon_tolerate(a, spec);
    bind_to_node(a, spec, node);
    workload_pace(s->plan, s->creates++);
    workload_create(&s->ctl->workload, s->plan, s->set, pod);
}

static void drop(struct pass *s, const struct daemon_pod *p)
{
    const struct ctl_item item = {.object = p->object};
    workload_delete(&s->ctl->workload, s->plan, s->set, &item);
}

/* A pod that ended is replaced at once, and more and more slowly when it goes on like that. */
static bool may_drop_ended(struct pass *s, struct place *place, const struct daemon_pod *p)
{
    int64_t now = s->want.now_s, since = now - place->killed_s;
    if (p->failed && since < place->back_off_s) {
        daemon_set_due(s->state, place, place->killed_s + place->back_off_s);
        plan_requeue(s->plan, (place->back_off_s - since) * 1000);
        return false;
    }
    if (p->failed) {
        int64_t next = since > 2 * LONGEST_BACK_OFF_S ? 0 : 2 * place->back_off_s;
        place->back_off_s = next < FIRST_BACK_OFF_S ? FIRST_BACK_OFF_S : next > LONGEST_BACK_OFF_S ? LONGEST_BACK_OFF_S : next;
        place->killed_s = now;
    }
    char *text = arena_printf(s->arena, "Found %s daemon pod %s/%s on node %s, will try to %s it", p->failed ? "failed" : "succeeded",
                              p->object->namespace, p->object->name, place->node, p->failed ? "kill" : "delete");
    plan_event(s->plan, s->set, p->failed ? "Warning" : "Normal", p->failed ? "FailedDaemonPod" : "SucceededDaemonPod",
               kind.component, text ? text : "");
    return true;
}

static void look(struct pass *s, struct arena *scratch, const struct place *place, struct place_view *ret_view)
{
    place_look(&s->want, scratch, place->node, ret_view);
    s->arena->failed |= scratch->failed;
}

static void settle(struct pass *s, struct place *place)
{
    struct arena scratch CLEANUP_ARENA;
    struct place_view v;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct ctl_claimant who = workload_claimant(&s->ctl->workload, s->plan, s->set);
    look(s, &scratch, place, &v);
    for (size_t i = 0; i < v.count; i++) {
        const struct daemon_pod *p = &v.pods[i];
        if (p->release)
            ctl_release(s->plan, &who, p->object);
        else if (p->drop && (!p->ended || may_drop_ended(s, place, p)))
            drop(s, p);
    }
    if (v.create)
        create(s, place->node);
}

/* ---- another template ---- */

/* On a node that takes no new pod, the old one is only deleted. */
static void replace(struct pass *s, const struct place *place)
{
    struct arena scratch CLEANUP_ARENA;
    struct place_view v;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    look(s, &scratch, place, &v);
    if (v.old && s->want.surges && v.facts & 1u << PLACE_DESIRED)
        create(s, place->node);
    else if (v.old)
        drop(s, v.old);
}

/* Old pods that serve nobody are replaced without being counted. A node that gets no new pod counts
 * as unavailable while it has a pod that is not available, or is terminating. */
static void roll(struct pass *s)
{
    const struct json *limits = json_path(s->set, "spec.updateStrategy.rollingUpdate");
    const int64_t *counts = s->state->counts;
    int64_t surge = ctl_int_or_percent(json_get(limits, "maxSurge"), counts[PLACE_DESIRED], true, 0);
    int64_t away = ctl_int_or_percent(json_get(limits, "maxUnavailable"), counts[PLACE_DESIRED], true, 1);
    int64_t served = counts[PLACE_SERVED] + counts[PLACE_STRAY_SERVED];
    int64_t room = s->want.surges ? surge - counts[PLACE_SURGING]
                                  : (away > 0 ? away : 1) - (counts[PLACE_DESIRED] + counts[PLACE_STRAY] - served);
    struct place *place;
    int64_t left = BURST;
    LIST_EACH(place, &s->state->old_idle, old)
        if (left-- > 0)
            replace(s, place);
    /* With a surge, a pod that moves to another node stays until it is available there. */
    int64_t spare = s->want.surges ? served - counts[PLACE_DESIRED] : 0;
    LIST_EACH(place, &s->state->old_served, old) {
        int64_t *budget = s->want.surges && !(place->facts & 1u << PLACE_DESIRED) ? &spare : &room;
        if ((room <= 0 && spare <= 0) || left <= 0)
            break;
        if ((*budget)-- <= 0)
            continue;
        left--;
        replace(s, place);
    }
}

/* ---- status ---- */

static void put(struct arena *a, struct json *status, const char *key, int64_t v)
{
    if (v)
        json_set_i64(a, status, key, v);
    else
        json_remove(status, key);
}

static void write_status(struct pass *s)
{
    struct arena *a = s->arena;
    const int64_t *n = s->state->counts;
    const struct json *before = json_clone(a, json_get(s->set, "status"));
    struct json *status = json_object_at(a, s->set, "status");
    json_set_i64(a, status, "currentNumberScheduled", n[PLACE_CURRENT]);
    json_set_i64(a, status, "numberMisscheduled", n[PLACE_STRAY]);
    json_set_i64(a, status, "desiredNumberScheduled", n[PLACE_DESIRED]);
    json_set_i64(a, status, "numberReady", n[PLACE_READY]);
    json_set_i64(a, status, "observedGeneration", json_path_i64(s->set, "metadata.generation", 0));
    put(a, status, "updatedNumberScheduled", n[PLACE_UPDATED]);
    put(a, status, "numberAvailable", n[PLACE_AVAILABLE]);
    put(a, status, "numberUnavailable", n[PLACE_DESIRED] - n[PLACE_AVAILABLE]);
    char *path = ctl_object_path(a, "apps", "v1", "daemonsets", s->set, "status");
    if (path && !json_equal(before, status))
        plan_update(s->plan, path, s->set, s->ctl->workload.owners);
}

/* ---- what is known of the set ---- */

static bool touch_node(void *ctx, struct object *node)
{
    daemon_set_touch(ctx, node->name);
    return true;
}

static bool touch_pod(void *ctx, struct object *pod)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *node = daemon_node(object_json(pod, &a));
    if (node[0])
        daemon_set_touch(ctx, node);
    return true;
}

static void forget(struct daemons *d, const char *key)
{
    daemon_set_free(map_remove(&d->sets, str_of(key)));
}

/* The state of the set, all of it to be looked at again when the set itself changed. */
static struct daemon_set *recall(struct pass *s, const char *key, const struct object *o, const char *hash)
{
    struct daemon_set *d = map_get(&s->ctl->sets, str_of(key));
    int64_t generation = json_path_i64(s->set, "metadata.generation", 0);
    if (d && !cstr_eq(d->uid, o->uid)) {
        forget(s->ctl, key);
        d = NULL;
    }
    if (!d) {
        d = daemon_set_new(o->uid);
        if (!d || map_set(&s->ctl->sets, str_of(key), d, NULL) < 0) {
            daemon_set_free(d);
            return NULL;
        }
        cache_index_each(s->ctl->workload.pods, "controller", o->uid, touch_pod, d);
    } else if (d->generation == generation && cstr_eq(d->hash, hash)) {
        return d;
    }
    char *copy = mem_strdup(hash);
    if (!copy)
        return NULL;
    mem_free(d->hash);
    d->hash = copy;
    d->generation = generation;
    d->updating |= generation != json_path_i64(s->set, "status.observedGeneration", 0);
    cache_each(s->ctl->nodes, touch_node, d);
    return d;
}

static bool in_use(void *ctx, const struct ctl_item *revision)
{
    const struct pass *s = ctx;
    const struct json *hash = json_get(json_path(revision->tree, "metadata.labels"), "controller-revision-hash");
    char label[LABELS_VALUE];
    labels_value(label, revision->object->namespace, STR("controller-revision-hash"), json_str(hash));
    return cache_index_count(s->ctl->workload.pods, "label", label) > 0;
}

static bool rolling(const struct pass *s)
{
    return cstr_eq(json_path_cstr(s->set, "spec.updateStrategy.type"), "RollingUpdate");
}

static int perform(struct pass *s, const struct revisions *revisions)
{
    struct daemon_set *d = s->state;
    const struct ctl_claimant who = workload_claimant(&s->ctl->workload, s->plan, s->set);
    struct place *place, *next;
    int64_t due;
    int left = BURST;
    int rc = ctl_adopt_orphans(s->plan, &who);
    if (rc > 0) /* their nodes look empty until they are ours */
        plan_requeue(s->plan, 1);
    if (rc != 0)
        return rc < 0 ? rc : 0;
    bool all = daemon_set_refresh(d, &s->want, LOOKS, &due);
    if (due)
        plan_requeue(s->plan, (due - s->want.now_s) * 1000);
    if (all)
        write_status(s);
    LIST_EACH_SAFE(place, next, &d->todo, todo)
        if (left-- > 0)
            settle(s, place);
    if (!all) {
        plan_requeue(s->plan, 1);
        return 0;
    }
    /* Version 0.1.0 left old pods on nodes that take no new one. They stay until the next update. */
    d->updating |= d->counts[PLACE_UPDATED] < d->counts[PLACE_CURRENT];
    if (rolling(s) && d->updating)
        roll(s);
    revisions_trim(s->ctl->revisions, s->plan, s->set, revisions, true, in_use, s);
    return 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pass s = {.ctl = ctx, .arena = a, .plan = p};
    struct revisions revisions;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct object *o = cache_get(s.ctl->workload.owners, ns, name);
    if (!o)
        forget(s.ctl, key);
    s.set = object_json(o, a);
    if (!s.set || o->deleting)
        return o && !s.set ? -E_NOMEM : 0;
    plan_report_failures(p, s.set, kind.component);
    rc = revisions_settle(&s.ctl->workload, s.ctl->revisions, p, s.set, "controller-revision-hash", &revisions);
    if (rc < 0 || !revisions.latest)
        return rc;
    const struct json *labels = json_path(revisions.latest->tree, "metadata.labels");
    struct json *spec = json_clone(a, json_path(s.set, "spec.template.spec"));
    daemon_tolerate(a, spec);
    s.want = (struct daemon_want){
        .ctl = s.ctl,
        .set = s.set,
        .tolerations = json_get(spec, "tolerations"),
        .uid = o->uid,
        .hash = json_cstr(json_get(labels, "controller-revision-hash")),
        .min_ready_s = json_path_i64(s.set, "spec.minReadySeconds", 0),
        .now_s = plan_now_s(p),
    };
    const struct json *surge = json_path(s.set, "spec.updateStrategy.rollingUpdate.maxSurge");
    s.want.surges = rolling(&s) && ctl_int_or_percent(surge, 100, true, 0) > 0;
    s.state = recall(&s, key, o, s.want.hash);
    return s.state ? perform(&s, &revisions) : -E_NOMEM;
}

/* ---- changes ---- */

struct change {
    struct daemons *ctl;
    struct object *pod;
};

static bool touch_owner(void *ctx, struct object *owner)
{
    struct change *c = ctx;
    struct buf key CLEANUP_BUF;
    buf_init(&key, 1024);
    buf_printf(&key, "%s/%s", owner->namespace, owner->name);
    struct daemon_set *d = map_get(&c->ctl->sets, buf_str(&key));
    return d ? touch_pod(d, c->pod) : true;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct daemons *d = unit;
    struct object *both[] = {old, new};
    for (size_t i = 0; i < 2; i++) {
        struct change c = {d, both[i]};
        if (both[i] && both[i]->controller_uid[0])
            cache_index_each(d->workload.owners, "uid", both[i]->controller_uid, touch_owner, &c);
    }
    workload_pod_changed(unit, old, new);
}

/* Heartbeats change nothing for us. */
static bool same_place(struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *x = object_json(old, &a), *y = object_read(new, &a);
    return json_equal(json_path(x, "metadata.labels"), json_path(y, "metadata.labels")) &&
           json_equal(json_path(x, "spec.taints"), json_path(y, "spec.taints"));
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct daemons *d = unit;
    struct map_iter it;
    struct str key;
    void *set;
    if (old && new && same_place(old, new))
        return;
    map_iter_init(&d->sets, &it);
    while (map_iter_next(&d->sets, &it, &key, &set)) {
        daemon_set_touch(set, (new ? new : old)->name);
        controller_enqueue(d->workload.unit.controller, key.p);
    }
}

static void free_set(void *set)
{
    daemon_set_free(set);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct daemons *)u)->sets, free_set);
}

int daemonset_start(struct ctl *c)
{
    struct workload *w;
    int rc = workload_new(c, sizeof(struct daemons), "daemonset", &kind, reconcile, pod_changed, &w);
    if (rc < 0)
        return rc;
    struct daemons *d = (struct daemons *)w;
    w->unit.done = done;
    rc = ctl_unit_listen(&w->unit, "/api/v1/nodes", node_changed, &d->nodes);
    if (rc == 0)
        rc = cache_index_add(w->pods, "daemon", daemon_index);
    if (rc == 0)
        rc = cache_index_add(w->pods, "label", labels_index);
    return rc < 0 ? rc : revisions_open(w, &d->revisions);
}
