/* See replica_policy.h. */
#include "controlplane/controllers/volumes/replica_policy.h"

#include "kube/volume/replica_record.h"
#include "kube/volume/replicated.h"

struct step {
    const struct replica_facts *f;
    const struct replica_node *first, *second;
    struct replica_memory *memory;
    struct replica_verdict *v;
};

void replica_policy_read(const struct json *record, struct replica_facts *f)
{
    struct str name = json_path_str(record, "status.primary");
    f->record = record;
    f->has_epoch = json_path_str(record, "status.epochID").n;
    f->has_primary = f->has_epoch && replicated_copy(record, name);
    if (!f->has_primary)
        name = json_path_str(record, "spec.primary");
    if (!replicated_copy(record, name))
        name = json_path_str(json_first(json_path(record, "spec.copies")), "node");
    for (size_t i = 0; i < 2; i++, name = replicated_peer(record, name))
        f->nodes[i] =
            (struct replica_node){.name = json_path_cstr(replicated_copy(record, name), "node"),
                                  .entry = replicated_report(record, name),
                                  .report = replica_record_read(record, name).self,
                                  .is_current = replicated_is_current(record, name)};
}

/* Whether the condition has held in all calls for that long. */
static bool has_lasted(const struct step *s, enum replica_timer timer, bool holds, int64_t ms)
{
    int64_t *deadline_ms = &s->memory->deadlines_ms[timer];
    if (!holds || !*deadline_ms)
        *deadline_ms = holds ? s->f->now_ms + ms : 0;
    const int64_t left_ms = *deadline_ms - s->f->now_ms;
    if (holds && left_ms > 0 && (!s->v->wake_ms || left_ms < s->v->wake_ms))
        s->v->wake_ms = left_ms;
    return holds && left_ms <= 0;
}

static bool is_unavailable(const struct replica_node *n)
{
    return n->report.state == REPLICA_UNAVAILABLE;
}

static bool is_new(const struct step *s)
{
    return json_path_bool(s->f->record, "spec.new", false);
}

/* ---- the primary ---- */

static bool has_live_pod(const struct step *s, const struct replica_node *n)
{
    for (const struct replica_pod *p = s->f->pods; p < s->f->pods + s->f->pod_count; p++)
        if (!p->terminating && cstr_eq(p->node, n->name))
            return true;
    return false;
}

static const struct replica_pod *find_blocker(const struct step *s)
{
    for (const struct replica_pod *p = s->f->pods; p < s->f->pods + s->f->pod_count; p++)
        if (!p->terminating && cstr_eq(p->node, s->first->name) && (p->waits || p->tied))
            return p;
    return NULL;
}

static bool pods_want_second(const struct step *s)
{
    return !s->f->restoring && !has_live_pod(s, s->first) && has_live_pod(s, s->second);
}

/* A live primary claims a new epoch long before the secondary acts on a lost connection. */
static bool fails_over(const struct step *s, bool not_ready_long)
{
    const bool is_alone = s->second->report.state == REPLICA_DISCONNECTED;
    if (!is_alone && (s->first->ready || !s->second->ready))
        return false;
    s->v->blocker = find_blocker(s);
    if (s->v->blocker)
        return false;
    s->v->takeover = not_ready_long && s->second->ready &&
                     (!is_alone || json_path_bool(s->f->record, "spec.takeover", false));
    if (s->v->takeover)
        s->memory->takeover_epoch = json_path_i64(s->f->record, "status.epoch", 0);
    s->memory->silent_node = is_alone ? str_hash(str_of(s->first->name)) : 0;
    return true;
}

static bool is_not_ready_long(const struct step *s)
{
    struct replica_memory *m = s->memory;
    const int64_t epoch = json_path_i64(s->f->record, "status.epoch", 0);
    if (m->takeover_epoch && m->takeover_epoch != epoch) {
        m->deadlines_ms[REPLICA_TIMER_NOT_READY] = s->f->now_ms + REPLICA_TAKEOVER_PAUSE_MS;
        m->takeover_epoch = 0;
    }
    if (s->first->ready)
        m->takeover_epoch = 0;
    return has_lasted(s, REPLICA_TIMER_NOT_READY, !s->first->ready, REPLICA_NOT_READY_MS);
}

static bool wants_second(const struct step *s, bool first_is_useless)
{
    const struct replica_facts *f = s->f;
    const bool not_ready_long = is_not_ready_long(s);
    if (s->memory->silent_node != str_hash(str_of(s->second->name)) || s->second->report.state)
        s->memory->silent_node = 0;
    if (f->cloning)
        return false;
    if (!f->has_primary && is_new(s))
        return first_is_useless && s->second->ready && s->second->report.candidate;
    if (!f->has_primary)
        return s->first->ready == s->second->ready ? pods_want_second(s) : s->second->ready;
    if (!s->second->is_current || is_unavailable(s->second))
        return false;
    if (fails_over(s, not_ready_long))
        return true;
    return is_unavailable(s->first) || (!s->v->blocker && pods_want_second(s));
}

/* ---- pods ---- */

static bool is_outdated(const struct step *s, const struct replica_pod *p)
{
    return !replicated_is_current(s->f->record, str_of(p->node));
}

/* Its node has lost the volume, and has had the time to stop the pod by itself. One that has
 * reported since then has stopped it, and may have shut down before it could say that. */
static bool is_left_behind(const struct step *s, const struct replica_pod *p)
{
    const struct json *report = replicated_report(s->f->record, str_of(p->node));
    if (!is_outdated(s, p) || p->waits)
        return false;
    return !p->node_ready || (!json_path_str(report, "state").n &&
                              s->memory->silent_node == str_hash(str_of(p->node)));
}

static void decide_pods(const struct step *s)
{
    const struct replica_facts *f = s->f;
    const bool serves = f->has_primary && s->first->report.promoted && !is_unavailable(s->first);
    const bool leaves_first = f->has_primary && is_unavailable(s->first) && s->second->ready &&
                              cstr_eq(s->v->primary, s->second->name);
    bool has_waiting_pod = false;
    for (struct replica_pod *p = f->pods; p < f->pods + f->pod_count; p++) {
        const bool is_replaceable =
            p->node_ready && !p->terminating && p->has_controller && !p->tied;
        p->action = REPLICA_POD_STAYS;
        if (serves && is_left_behind(s, p)) {
            p->action = REPLICA_POD_FORCE_DELETE;
        } else if (is_replaceable && leaves_first && cstr_eq(p->node, s->first->name)) {
            p->action = REPLICA_POD_DELETE;
        } else if (is_replaceable && serves && s->first->ready && is_outdated(s, p)) {
            has_waiting_pod = true;
            if (has_lasted(s, REPLICA_TIMER_OUTDATED, true, REPLICA_OUTDATED_MS))
                p->action = REPLICA_POD_DELETE;
        }
    }
    has_lasted(s, REPLICA_TIMER_OUTDATED, has_waiting_pod, REPLICA_OUTDATED_MS);
}

/* ---- the pair ---- */

/* A copy that was replaced long ago names a peer too. Its epoch is below that of the record, and of
 * the other report. */
static void check_witness(const struct step *s, const struct replica_node *n,
                          const struct replica_node *other)
{
    const struct str peer = json_path_str(n->entry, "peer");
    const uint64_t epoch = (uint64_t)json_path_i64(s->f->record, "status.epoch", 0);
    if (!peer.n || str_is(peer, n->name) ||
        replicated_is_peer(s->f->record, str_of(n->name), peer) ||
        n->report.epoch <= other->report.epoch || n->report.epoch < epoch)
        return;
    /* A restore removes status.nodes. Otherwise one node could have a copy put on any other. */
    if (is_new(s) || (json_count(json_path(s->f->record, "status.nodes")) && other->exists))
        return;
    if (epoch || other->report.state) {
        s->v->witness = n->name;
        s->v->successor = peer.p;
    }
}

/* Returns whether the first node of a new volume cannot create it. */
static bool decide_pair(const struct step *s)
{
    const struct replica_facts *f = s->f;
    const struct replica_node *first = s->first, *second = s->second;
    const bool begins = is_new(s) && f->has_volume;
    const bool is_mounted = f->has_primary && json_path_bool(first->entry, "mounted", false);
    const bool first_fails = !f->has_primary && (is_unavailable(first) || !first->ready);
    const bool second_fails = is_mounted && (is_unavailable(second) || !second->report.state);
    const bool has_waited =
        has_lasted(s, REPLICA_TIMER_FIRST_REPORT, begins && (first_fails || second_fails),
                   REPLICA_FIRST_REPORT_MS);
    const bool runs_alone = f->has_primary && first->ready && first->report.promoted &&
                            !is_unavailable(first) &&
                            !json_path_bool(f->record, "status.peerCurrent", false);
    s->v->is_ready = begins && is_mounted && (!second_fails || !second->ready || has_waited);
    s->v->may_rebuild = runs_alone;
    s->v->replaces_peer = runs_alone && (!second->exists || (has_waited && is_unavailable(second)));
    if (!f->has_epoch) {
        check_witness(s, first, second);
        check_witness(s, second, first);
    }
    return first_fails && has_waited;
}

static bool has_lost_copy(const struct replica_node *n)
{
    return !n->exists || (n->ready && replicated_is_absent(n->entry));
}

static bool starts_over(const struct step *s)
{
    const bool is_lost = has_lost_copy(s->first) && has_lost_copy(s->second) &&
                         (s->first->exists || s->second->exists);
    /* Nobody has asked for a clone to begin again, and its source may be on either node. */
    const bool will_be_filled =
        s->f->restoring || (s->f->cloning && s->first->exists && s->second->exists);
    return has_lasted(s, REPLICA_TIMER_LOST, is_lost && will_be_filled && !is_new(s),
                      REPLICA_FIRST_REPORT_MS);
}

struct replica_verdict replica_policy_decide(const struct replica_facts *f,
                                             struct replica_memory *memory)
{
    struct replica_verdict v = {.primary = f->nodes[0].name};
    const struct step s = {f, &f->nodes[0], &f->nodes[1], memory, &v};
    if (json_path_str(f->record, "spec.deletion").n)
        return v;
    if (wants_second(&s, decide_pair(&s)))
        v.primary = s.second->name;
    v.starts_over = starts_over(&s);
    if (v.starts_over)
        v.primary = s.first->exists ? s.first->name : s.second->name;
    decide_pods(&s);
    v.unconnected =
        has_lasted(&s, REPLICA_TIMER_UNCONNECTED,
                   s.first->ready && s.first->report.state == REPLICA_DISCONNECTED &&
                       s.second->ready && s.second->report.state == REPLICA_DISCONNECTED,
                   REPLICA_UNCONNECTED_MS);
    return v;
}
