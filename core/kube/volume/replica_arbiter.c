/* See replica_arbiter.h. */
#include "kube/volume/replica_arbiter.h"

struct view {
    const struct replica_record *r;
    const struct replica_local *l;
    const struct drbd_status *device;
};

/* ---- the copy and the epoch ---- */

static bool is_configured(const struct view *v)
{
    return v->device->link != DRBD_UNCONFIGURED;
}

static bool is_attached(const struct view *v)
{
    return is_configured(v) && v->device->disk != DRBD_DISKLESS;
}

static bool is_up_to_date(const struct view *v)
{
    return v->l->presence == REPLICA_PRESENT && is_configured(v) &&
           v->device->disk == DRBD_UP_TO_DATE;
}

static bool is_meeting(const struct replica_record *r)
{
    return r->id && r->primary == REPLICA_NEITHER;
}

static bool has_joined(const struct view *v)
{
    return v->r->id && v->l->stored.id == v->r->id && is_attached(v);
}

/* The report remembers an epoch that was joined by a copy which is lost. */
static bool may_join(const struct view *v)
{
    return v->r->id && v->l->presence != REPLICA_UNREADABLE && v->r->epoch > v->l->stored.epoch &&
           v->r->self.id != v->r->id;
}

static bool is_joined(enum replica_state state)
{
    return state == REPLICA_DISCONNECTED || state == REPLICA_SYNCING || state == REPLICA_IN_SYNC;
}

static bool is_record_older(const struct view *v)
{
    const struct replica_stored *stored = &v->l->stored;
    return v->r->id && stored->id != v->r->id && stored->epoch >= v->r->epoch;
}

static bool must_rebuild(const struct view *v)
{
    return v->r->primary != REPLICA_SELF && v->l->stored.epoch < v->r->rebuild_epoch;
}

/* ---- evidence ---- */

/* A disk that has been rolled back may have an earlier epoch than its node has reported. */
static bool is_sole_copy(const struct view *v)
{
    const struct replica_record *r = v->r;
    return v->l->presence == REPLICA_PRESENT && v->l->stored.sole && r->primary == REPLICA_SELF &&
           !r->peer_current && r->self.epoch <= v->l->stored.epoch;
}

static bool is_first_copy(const struct view *v)
{
    const struct replica_record *r = v->r;
    if (!r->is_new || r->deletion || v->l->presence != REPLICA_ABSENT)
        return false;
    return r->id ? r->primary == REPLICA_SELF && r->epoch == 1 && may_join(v) : r->epoch == 0;
}

/* The store may have lost a claim of the peer. The peer cannot have made one if this primary has
 * been writing alone, and will not use one if it has seen the loss in the same epoch. */
static bool is_current_without_record(const struct view *v)
{
    const struct replica_report *peer = &v->r->peer;
    if (!is_up_to_date(v) || !v->device->primary || v->l->stored.other_peer)
        return false;
    if (!drbd_is_connected(v->device) && !v->device->suspended)
        return true;
    return peer->state != REPLICA_UNREPORTED && peer->id == v->l->stored.id;
}

static bool may_join_as_primary(const struct view *v)
{
    if (v->r->primary != REPLICA_SELF || !may_join(v))
        return false;
    return is_sole_copy(v) || is_first_copy(v) || is_up_to_date(v) ||
           (v->r->forced && !v->r->deletion && v->l->presence == REPLICA_PRESENT);
}

static bool is_candidate(const struct view *v)
{
    const struct replica_record *r = v->r;
    if (!r->id)
        return is_first_copy(v) || is_current_without_record(v);
    if (may_join_as_primary(v) || is_sole_copy(v))
        return true;
    if (!has_joined(v) || !is_up_to_date(v))
        return false;
    /* A connected disk is UpToDate also beside a peer that has none, or has unsent blocks. */
    if (is_meeting(r))
        return v->device->link == DRBD_SYNC_SOURCE || r->peer.state == REPLICA_IN_SYNC;
    return r->primary == REPLICA_SELF || r->peer_current;
}

/* ---- the record ---- */

static enum replica_state state_of(const struct view *v)
{
    const struct replica_local *l = v->l;
    if (l->presence == REPLICA_UNREADABLE || (v->device->primary && !is_attached(v)))
        return REPLICA_UNAVAILABLE;
    if (l->presence == REPLICA_ABSENT && v->r->deletion)
        return l->kept ? REPLICA_KEPT : REPLICA_ERASED;
    if (l->presence == REPLICA_ABSENT || must_rebuild(v))
        return REPLICA_MISSING;
    if (!has_joined(v))
        return REPLICA_WAITING;
    if (!drbd_is_connected(v->device))
        return REPLICA_DISCONNECTED;
    return drbd_is_in_sync(v->device) ? REPLICA_IN_SYNC : REPLICA_SYNCING;
}

static struct replica_report report_of(const struct view *v)
{
    const struct replica_local *l = v->l;
    const bool present = l->presence == REPLICA_PRESENT;
    const enum replica_state state = state_of(v);
    const bool compares = state == REPLICA_IN_SYNC && !v->r->peer_current;
    return (struct replica_report){.state = state,
                                   .candidate = is_candidate(v),
                                   .promoted = v->device->primary,
                                   .leaving = l->leaving,
                                   .epoch = present ? l->stored.epoch : v->r->self.epoch,
                                   .id = present ? l->stored.id : v->r->self.id,
                                   .generation = compares ? l->generation : v->r->self.generation};
}

static bool same_report(const struct replica_report *a, const struct replica_report *b)
{
    return a->state == b->state && a->candidate == b->candidate && a->promoted == b->promoted &&
           a->leaving == b->leaving && a->epoch == b->epoch && a->id == b->id &&
           a->generation == b->generation;
}

static void clear_report(struct replica_report *report)
{
    *report = (struct replica_report){.epoch = report->epoch, .id = report->id};
}

static bool peer_needs_epoch(const struct replica_record *r)
{
    const struct replica_report *peer = &r->peer;
    return (peer->state == REPLICA_WAITING || peer->state == REPLICA_MISSING) &&
           peer->id == r->id && !peer->leaving && !r->deletion;
}

static bool is_handing_over(const struct view *v)
{
    const struct replica_record *r = v->r;
    return r->primary == REPLICA_SELF && r->wanted == REPLICA_PEER && r->peer_current &&
           r->peer.candidate && !r->peer.leaving && !r->deletion && !v->l->has_pods &&
           drbd_is_connected(v->device);
}

/* DRBD sends them only after the next promotion, which starts a new generation. */
static bool has_unsent_blocks(const struct drbd_status *device)
{
    return device->link == DRBD_CONNECTED && device->out_of_sync_bytes;
}

static bool primary_needs_epoch(const struct view *v)
{
    const struct replica_record *r = v->r;
    const struct replica_local *l = v->l;
    if (may_join(v))
        return false;
    if (v->device->suspended && !drbd_is_connected(v->device))
        return true;
    if (r->deletion)
        return r->deletion == REPLICA_DELETE_KEEP && !is_sole_copy(v);
    if (l->leaving || is_handing_over(v))
        return false;
    if (!v->device->primary || r->resized || r->other_pair || peer_needs_epoch(r) ||
        has_unsent_blocks(v->device))
        return true;
    const bool peer_is_lost = r->peer.leaving || r->peer.state == REPLICA_UNAVAILABLE ||
                              v->device->peer_disk == DRBD_DISKLESS || l->alone_long;
    return peer_is_lost && !l->stored.sole;
}

static bool secondary_takes_over(const struct view *v)
{
    const struct replica_report *peer = &v->r->peer;
    const bool wanted = v->r->wanted == REPLICA_SELF && !v->r->deletion;
    if (peer->state != REPLICA_UNREPORTED && !peer->promoted &&
        (wanted || peer->leaving || !peer->candidate))
        return true;
    return (wanted || v->r->deletion) && v->l->alone_long;
}

/* For a candidate. */
static bool should_claim(const struct view *v)
{
    const struct replica_record *r = v->r;
    if (r->primary == REPLICA_SELF)
        return primary_needs_epoch(v);
    if (v->l->leaving || r->deletion == REPLICA_DELETE_ERASE)
        return false;
    if (r->primary == REPLICA_PEER)
        return secondary_takes_over(v);
    const bool has_newest = r->id ? !drbd_is_in_sync(v->device) : v->device->primary;
    return !r->deletion && (has_newest || r->wanted == REPLICA_SELF);
}

static bool has_copy(enum replica_state state)
{
    return state == REPLICA_WAITING || is_joined(state);
}

/* A meeting shows which copy is newer, so it proves nothing unless they are the last pair. */
static bool should_meet(const struct view *v, const struct replica_report *self)
{
    const struct replica_record *r = v->r;
    if (self->candidate || r->peer.candidate || self->leaving || r->peer.leaving || r->deletion)
        return false;
    if (r->peer.promoted && !self->promoted) /* this node's report may give it evidence */
        return false;
    if (!has_copy(self->state) || !has_copy(r->peer.state) || v->l->stored.other_peer)
        return false;
    return !is_meeting(r) || !(has_joined(v) || may_join(v));
}

/* A node has a generation only after it has flushed the blocks that it has received. */
static bool should_confirm(const struct view *v, const struct replica_report *self)
{
    const struct replica_record *r = v->r;
    return r->primary == REPLICA_SELF && !r->peer_current && self->state == REPLICA_IN_SYNC &&
           r->peer.state == REPLICA_IN_SYNC && self->generation &&
           self->generation == r->peer.generation;
}

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void begin_epoch(const struct view *v, enum replica_side primary, uint64_t id,
                        struct replica_record *next)
{
    next->epoch = max_of(max_of(next->epoch, v->l->stored.epoch), next->peer.epoch) + 1;
    next->id = id;
    next->primary = primary;
    next->peer_current = next->forced = next->promote = false;
    next->resized = next->other_pair = false;
    clear_report(&next->self);
    clear_report(&next->peer);
}

/* Its files cannot be read just now, which is no reason to move its pods. */
static bool serves_unreadable(const struct view *v)
{
    return v->l->presence == REPLICA_UNREADABLE && v->r->self.promoted && v->device->primary &&
           v->device->disk == DRBD_UP_TO_DATE && !v->device->suspended;
}

static enum replica_change decide_change(const struct view *v, uint64_t new_id,
                                         struct replica_record *next)
{
    const struct replica_record *r = v->r;
    if (is_record_older(v)) {
        replica_record_forget(next);
        next->epoch = v->l->stored.epoch;
        return REPLICA_CHANGE_RESET;
    }
    if (serves_unreadable(v))
        return REPLICA_CHANGE_NONE;
    next->self = report_of(v);
    const bool forced = r->promote && !r->deletion && v->l->presence == REPLICA_PRESENT &&
                        v->device->disk != DRBD_INCONSISTENT;
    if (forced || (next->self.candidate && should_claim(v))) {
        begin_epoch(v, REPLICA_SELF, new_id, next);
        next->forced = forced;
        if (forced || v->l->stored.other_peer)
            next->rebuild_epoch = next->epoch;
        return REPLICA_CHANGE_CLAIM;
    }
    if (should_meet(v, &next->self)) {
        begin_epoch(v, REPLICA_NEITHER, new_id, next);
        return REPLICA_CHANGE_MEET;
    }
    if (should_confirm(v, &next->self)) {
        next->peer_current = true;
        return REPLICA_CHANGE_CONFIRM;
    }
    return same_report(&r->self, &next->self) ? REPLICA_CHANGE_NONE : REPLICA_CHANGE_REPORT;
}

/* ---- the device ---- */

/* The next step from primary to secondary. `abandon`: a suspension cannot end in another way. */
static enum replica_step release(const struct replica_local *l, bool abandon)
{
    if (l->has_pods)
        return REPLICA_STEP_STOP_PODS;
    if (l->device.suspended)
        return abandon ? REPLICA_STEP_ABANDON : REPLICA_STEP_NONE;
    return l->mounted ? REPLICA_STEP_UNMOUNT : REPLICA_STEP_DEMOTE;
}

static bool is_deposed(const struct view *v)
{
    return v->r->id && v->r->primary != REPLICA_SELF && !is_record_older(v);
}

/* When a disk fails as a resynchronization begins, DRBD takes the peer's as UpToDate. */
static bool has_no_data(const struct view *v)
{
    return v->device->disk != DRBD_UP_TO_DATE &&
           (v->device->peer_disk != DRBD_UP_TO_DATE || !v->r->peer_current);
}

/* Pods end by themselves for these reasons. */
static bool should_release(const struct view *v)
{
    const struct replica_local *l = v->l;
    if (l->has_pods)
        return l->overdue;
    return l->leaving || v->r->deletion || is_handing_over(v) || !is_attached(v);
}

static bool should_connect(const struct view *v)
{
    const struct replica_record *r = v->r;
    const bool takes_over =
        r->takeover && r->wanted == REPLICA_SELF && r->primary == REPLICA_PEER && is_candidate(v);
    return has_joined(v) && v->l->presence == REPLICA_PRESENT &&
           v->device->link == DRBD_STANDALONE && is_joined(r->self.state) &&
           is_joined(r->peer.state) && !r->other_pair && !takes_over && !r->deletion &&
           !v->l->leaving && !r->peer.leaving;
}

/* A new volume gets data only once the record shows that its first copy was created. */
static bool should_mount(const struct view *v)
{
    return (!v->l->mounted || v->l->needs_mount) && !v->device->suspended && has_joined(v) &&
           (!v->r->is_new || v->r->self.id == v->r->id);
}

static void promote(const struct view *v, struct replica_decision *d)
{
    d->step = REPLICA_STEP_PROMOTE;
    d->force = v->r->forced || is_sole_copy(v);
    d->create = is_first_copy(v) ? REPLICA_INITIAL : REPLICA_EXISTING;
    d->verify = !d->force && !is_first_copy(v);
}

static void decide_as_primary(const struct view *v, struct replica_decision *d)
{
    const struct replica_local *l = v->l;
    const bool is_useless = is_deposed(v) || has_no_data(v);
    if (is_useless) {
        d->step = release(l, true);
    } else if (may_join_as_primary(v) && is_attached(v)) {
        promote(v, d);
    } else if (should_release(v)) {
        const bool will_claim = v->r->primary == REPLICA_SELF && is_candidate(v);
        d->step = release(l, l->overdue || !is_attached(v) || (v->r->deletion && !will_claim));
    } else if (l->suspended_long && l->has_pods) {
        d->step = REPLICA_STEP_STOP_PODS;
    } else if (should_connect(v)) {
        d->step = REPLICA_STEP_CONNECT;
    } else if (should_mount(v)) {
        d->step = REPLICA_STEP_MOUNT;
    }
    d->usable = !is_useless && !should_release(v) && l->mounted && !v->device->suspended &&
                !l->leaving && !v->r->deletion;
}

/* A copy is created or emptied only beside a primary that has joined, and so has all data. */
static bool may_join_as_secondary(const struct view *v)
{
    const struct replica_record *r = v->r;
    if (!may_join(v) || r->other_pair)
        return false;
    if (is_meeting(r))
        return v->l->presence == REPLICA_PRESENT && !v->l->stored.other_peer;
    return r->primary == REPLICA_PEER && is_joined(r->peer.state) && r->peer.promoted;
}

static enum replica_create how_to_create(const struct view *v)
{
    if (is_meeting(v->r))
        return REPLICA_EXISTING;
    if (must_rebuild(v))
        return REPLICA_REBUILD;
    return v->r->epoch == 1 ? REPLICA_INITIAL : REPLICA_EMPTY;
}

/* A candidate first becomes the sole copy, so that it can be undeleted alone. The other copy is
 * erased only once that one is kept. */
static enum replica_step decide_deletion(const struct view *v)
{
    const struct replica_record *r = v->r;
    const bool keeps = r->deletion == REPLICA_DELETE_KEEP;
    const bool is_secondary = r->primary == REPLICA_PEER;
    const bool peer_is_kept = r->peer.state == REPLICA_KEPT;
    const bool is_spare =
        is_secondary && peer_is_kept && r->peer.id == r->id && v->l->stored.id != r->id;
    if (keeps && is_secondary && !peer_is_kept && r->peer.state != REPLICA_ERASED)
        return REPLICA_STEP_NONE;
    if (keeps && r->primary != REPLICA_NEITHER && is_candidate(v) &&
        (!is_sole_copy(v) || r->self.id != r->id))
        return REPLICA_STEP_NONE;
    if (is_configured(v))
        return REPLICA_STEP_DOWN;
    if (v->l->presence != REPLICA_PRESENT)
        return REPLICA_STEP_NONE;
    return keeps && !is_spare ? REPLICA_STEP_KEEP : REPLICA_STEP_ERASE;
}

/* A current copy stays until its peer has claimed an epoch, so that no write has to wait. */
static bool should_go_down(const struct view *v)
{
    const struct replica_local *l = v->l;
    if (!is_configured(v))
        return false;
    if (!is_attached(v) || l->overdue)
        return true;
    if (l->presence == REPLICA_UNREADABLE && v->r->primary == REPLICA_PEER && !v->r->peer_current)
        return true;
    return l->leaving && (!v->r->peer_current || v->r->peer.leaving);
}

static void decide_as_secondary(const struct view *v, struct replica_decision *d)
{
    const struct replica_record *r = v->r;
    const bool takes_over = r->takeover && r->wanted == REPLICA_SELF && r->primary == REPLICA_PEER;
    if (may_join_as_primary(v) && !v->l->overdue) {
        promote(v, d);
    } else if (should_go_down(v)) {
        d->step = REPLICA_STEP_DOWN;
    } else if (v->l->leaving || is_record_older(v)) {
        d->step = REPLICA_STEP_NONE;
    } else if (r->deletion) {
        d->step = decide_deletion(v);
    } else if (may_join_as_secondary(v)) {
        d->step = REPLICA_STEP_JOIN;
        d->create = how_to_create(v);
    } else if (takes_over && is_candidate(v) && v->device->link > DRBD_STANDALONE) {
        d->step = REPLICA_STEP_DISCONNECT;
    } else if (should_connect(v)) {
        d->step = REPLICA_STEP_CONNECT;
    }
}

struct replica_decision replica_decide(const struct replica_record *r,
                                       const struct replica_local *l, uint64_t new_id)
{
    const struct view v = {r, l, &l->device};
    struct replica_decision d = {.next = *r};
    d.change = decide_change(&v, new_id, &d.next);
    if (l->device.primary)
        decide_as_primary(&v, &d);
    else
        decide_as_secondary(&v, &d);
    return d;
}

enum replica_step replica_decide_orphan(const struct replica_local *l)
{
    if (l->device.primary)
        return release(l, true);
    return l->device.link == DRBD_UNCONFIGURED ? REPLICA_STEP_NONE : REPLICA_STEP_DOWN;
}

void replica_record_forget(struct replica_record *r)
{
    r->id = r->rebuild_epoch = 0;
    r->primary = REPLICA_NEITHER;
    r->peer_current = r->forced = r->promote = r->is_new = false;
    r->resized = r->other_pair = false;
    r->self = r->peer = (struct replica_report){0};
}
