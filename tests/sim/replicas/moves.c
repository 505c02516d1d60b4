/* What can happen next. */
#include <string.h>

#include "world.h"

struct list {
    const struct world *w;
    struct move *moves;
    unsigned count;
    uint64_t kinds;
};

struct world world_new(void)
{
    struct world w = {
        .record = {.members = 3, .size = 1, .promote = NOBODY, .is_new = true, .primary = NOBODY}};
    world_canonicalize(&w);
    return w;
}

static void add(struct list *l, struct move move)
{
    if (move.kind < FIRST_FAULT || l->kinds >> move.kind & 1)
        l->moves[l->count++] = move;
}

static void fair(struct list *l, bool enabled, enum move_kind kind, unsigned n, unsigned argument)
{
    if (enabled)
        add(l, (struct move){.kind = kind, .node = n, .argument = argument, .fair = true});
}

static void possible(struct list *l, bool enabled, enum move_kind kind, unsigned n,
                     unsigned argument)
{
    if (enabled)
        add(l, (struct move){
                   .kind = kind, .node = n, .argument = argument, .faults = kind >= FIRST_FAULT});
}

static bool can_decide(const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n];
    const struct record *r = node_record(w, n);
    if (!is_member(r, n))
        return node->drbd.device.link != DRBD_UNCONFIGURED && !node->step.step;
    const bool restores = node->kept && !r->deletion && !node->disk_broken && !node->unreadable;
    return !node->off && !node->step.step && !restores;
}

static bool can_write(const struct world *w, unsigned n, const struct replica_decision *d)
{
    return d->change && !w->nodes[n].old_record.members;
}

static bool can_shake_hands(const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n], *peer = &w->nodes[node->peer];
    return !w->partitioned && node->drbd.device.link == DRBD_CONNECTING &&
           peer->drbd.device.link == DRBD_CONNECTING && peer->peer == n;
}

/* It may stay so for longer than any timer. */
static bool is_unreachable(const struct world *w, unsigned n)
{
    return w->partitioned || w->nodes[n].off || w->nodes[n].old_record.members;
}

/* ---- free moves ---- */

static void list_recoveries(struct list *l, unsigned n)
{
    const struct node *node = &l->w->nodes[n];
    fair(l, node->off && !node->dead, BOOT, n, 0);
    fair(l, node->disk_broken || node->unreadable, REPAIR, n, 0);
    fair(l, node->old_record.members, SEE_RECORD, n, 0);
    fair(l, node->old_observation.valid, SEE_DEVICE, n, 0);
    fair(l, node->step.step, CONTINUE, n, 0);
}

static void list_drbd(struct list *l, unsigned n)
{
    const struct node *node = &l->w->nodes[n];
    const struct drbd_model_device *d = &node->drbd.device;
    const bool live = drbd_model_is_live(&node->drbd);
    const bool tie = node->drbd.copy.crashed_primary;
    fair(l, d->cut, NOTICE, n, 0);
    fair(l, can_shake_hands(l->w, n) && (n < node->peer || tie), HANDSHAKE, n, 0);
    const bool peer_is_done = l->w->nodes[node->peer].drbd.device.link == DRBD_CONNECTED;
    const bool syncs = d->link == DRBD_SYNC_SOURCE
                           ? d->exchanging_bitmaps || peer_is_done
                           : d->link == DRBD_SYNC_TARGET && !d->exchanging_bitmaps;
    fair(l, live && syncs, RESYNC, n, 0);
    fair(l, live && d->unflushed, BARRIER, n, 0);
}

static void list_timers(struct list *l, unsigned n, const struct replica_decision *without,
                        struct move move)
{
    const struct replica_decision d = node_decide(l->w, n, true);
    move.kind = DECIDE;
    move.node = n;
    move.argument = TIMERS | DO_WRITE;
    if (d.change != without->change && can_write(l->w, n, &d))
        add(l, move);
    move.argument = TIMERS | DO_STEP;
    if (d.step != without->step && d.step)
        add(l, move);
}

static void list_kubelet(struct list *l, unsigned n)
{
    const struct world *w = l->w;
    const struct node *node = &w->nodes[n];
    const struct record *r = &w->record;
    const bool runs = !node->off && !node->step.step;
    fair(l, node->has_pods && (r->wanted != n || node->leaving || r->deletion), POD_END, n, 0);
    fair(l, runs && node->leaving && !node->drbd.device.link, POWER_OFF, n, 0);
    fair(l, runs && !can_decide(w, n) && is_member(node_record(w, n), n), RESTORE_COPY, n, 0);
    possible(l, node->has_pods && !w->writes[POD_BLOCK] && !node->drbd.device.suspended, POD_WRITE,
             n, 0);
    if (!can_decide(w, n))
        return;
    const struct replica_decision d = node_decide(w, n, false);
    fair(l, can_write(w, n, &d), DECIDE, n, DO_WRITE);
    fair(l, d.step, DECIDE, n, DO_STEP);
    possible(l, d.step && can_write(w, n, &d), DECIDE, n, DO_STEP | DO_WRITE);
    fair(l, d.usable && !node->has_pods && r->wanted == n && !r->is_new && !r->deletion, POD_START,
         n, 0);
    if (is_unreachable(w, n) || is_unreachable(w, other_of(r->members, n))) {
        list_timers(l, n, &d, (struct move){0});
        possible(l, node->leaving && !node->overdue, OVERDUE, n, 0);
    }
}

static void list_controller(struct list *l)
{
    const struct world *w = l->w;
    const struct record *r = &w->record;
    const struct node *wanted = &w->nodes[r->wanted];
    const unsigned other = other_of(r->members, r->wanted);
    const bool has_failed = is_unreachable(w, r->wanted) || wanted->leaving || wanted->disk_broken;
    fair(l, r->is_new && r->primary != NOBODY && w->nodes[r->primary].mounted_size, CLEAR_NEW, 0,
         0);
    fair(l, r->takeover, CLEAR_TAKEOVER, 0, 0);
    const bool is_unavailable = r->primary == r->wanted && r->reports[other].candidate &&
                                r->reports[r->wanted].state == REPLICA_UNAVAILABLE;
    fair(l, wanted->dead || (is_unavailable && !w->nodes[other].dead), FAIL_OVER, other, 0);
    possible(l, has_failed && !w->nodes[other].dead && r->primary == r->wanted && r->peer_current,
             FAIL_OVER, other, 0);
    possible(l, r->deletion == REPLICA_DELETE_KEEP, UNDELETE, 0, 0);
}

static bool has_joined(const struct world *w, unsigned n)
{
    const union stored stored = {.state = w->nodes[n].drbd.copy.state};
    return w->record.id && stored.id == w->record.id;
}

static void list_owner(struct list *l);

static void list_prompt(struct list *l)
{
    const struct world *w = l->w;
    const unsigned first = other_of(w->record.members, NOBODY);
    if (w->diverged)
        list_owner(l);
    fair(l, w->partitioned, HEAL, 0, 0);
    fair(l, w->late_write.members, COMMIT, 0, 0);
    for (unsigned n = 0; n < NODES; n++)
        list_recoveries(l, n);
    for (unsigned n = 0; n < NODES; n++)
        list_drbd(l, n);
    list_controller(l);
    for (unsigned n = 0; n < NODES; n++)
        list_kubelet(l, n);
    /* A node that has missed an epoch cannot tell that such a record is old. */
    possible(l,
             w->snapshot.members && has_joined(w, first) &&
                 has_joined(w, other_of(w->record.members, first)),
             ROLL_BACK, 0, 0);
}

static void list_timeouts(struct list *l, struct move cost)
{
    for (unsigned n = 0; n < NODES; n++) {
        if (!can_decide(l->w, n))
            continue;
        const struct replica_decision d = node_decide(l->w, n, false);
        list_timers(l, n, &d, cost);
    }
    cost.kind = OVERDUE;
    for (unsigned n = 0; n < NODES; n++) {
        cost.node = n;
        if (l->w->nodes[n].leaving && !l->w->nodes[n].overdue)
            add(l, cost);
    }
}

static void list_owner(struct list *l)
{
    const struct world *w = l->w;
    for (unsigned n = 0; n < NODES && world_may_wait(w) && !w->record.deletion && !l->count; n++)
        if (is_member(&w->record, n) && w->nodes[n].drbd.copy.consistent && !w->nodes[n].dead)
            l->moves[l->count++] = (struct move){.kind = PROMOTE, .node = n, .fair = true};
}

/* ---- faults and delays ---- */

static void list_interruptions(struct list *l, unsigned n)
{
    const struct step *step = &l->w->nodes[n].step;
    for (unsigned part = step->part + 1U; part < node_step_parts(step->step); part++)
        add(l, (struct move){.kind = CONTINUE, .node = n, .stop = part + 1, .delays = 1});
    if (!can_decide(l->w, n))
        return;
    const struct replica_decision d = node_decide(l->w, n, false);
    const bool writes = can_write(l->w, n, &d);
    if (writes && !l->w->late_write.members)
        add(l, (struct move){.kind = DECIDE, .node = n, .argument = LATE_WRITE, .delays = 1});
    for (unsigned part = 0; part < node_step_parts(d.step); part++) {
        struct move move = {.kind = DECIDE, .node = n, .argument = DO_STEP, .stop = part + 1};
        move.delays = 1;
        add(l, move);
        if (part)
            add(l,
                (struct move){
                    .kind = ERROR, .node = n, .argument = DO_STEP, .stop = part + 1, .faults = 1});
    }
}

/* The promise of failover is made for these copies. */
static bool can_serve_alone(const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n];
    const struct record *r = &w->record;
    if (!has_joined(w, n) || node->drbd.device.disk != DRBD_UP_TO_DATE || node->leaving ||
        node->step.step || r->deletion || r->is_new || w->forced || w->snapshot.members)
        return false;
    return !w->late_write.members && (r->primary == n || r->peer_current);
}

static void list_node_faults(struct list *l, unsigned n)
{
    const struct world *w = l->w;
    const struct node *node = &w->nodes[n];
    const struct record *r = &w->record;
    const unsigned other = other_of(r->members, n);
    const bool readable = !node->disk_broken && !node->unreadable;
    possible(l, !node->off, POWER, n, 0);
    possible(l, can_serve_alone(w, other), DEATH, n, 0);
    possible(l, !node->disk_broken, DISK, n, 0);
    possible(l, node->drbd.copy.exists, WIPE, n, 0);
    possible(l, readable && !node->off, UNREADABLE, n, false);
    possible(l, readable && !node->off, UNREADABLE, n, true);
    possible(l, can_shake_hands(w, n), HALF_HANDSHAKE, n, 0);
    possible(l, !node->off && !node->leaving, SHUTDOWN, n, 0);
    possible(l, r->wanted != n, MOVE, n, 0);
    possible(l, r->primary == other && !r->takeover, TAKEOVER, n, 0);
    possible(l, r->primary == other && r->reports[other].promoted, REPLACE, n, 0);
    possible(l, !r->deletion && r->promote == NOBODY, PROMOTE, n, 0);
}

static void list_costly(struct list *l)
{
    const struct world *w = l->w;
    const struct record *r = &w->record;
    list_timeouts(l, (struct move){.delays = 1});
    for (unsigned n = 0; n < NODES; n++) {
        if (w->nodes[n].dead)
            l->kinds = 0;
    }
    for (unsigned n = 0; n < NODES; n++) {
        list_interruptions(l, n);
        if (is_member(r, n))
            list_node_faults(l, n);
    }
    possible(l, true, BLACKOUT, 0, 0);
    possible(l, !w->partitioned, PARTITION, 0, 0);
    possible(l, r->size == r->epoch_size, RESIZE, 0, 0);
    possible(l, !r->deletion, DELETE, 0, REPLICA_DELETE_KEEP);
    possible(l, r->deletion != REPLICA_DELETE_ERASE, DELETE, 0, REPLICA_DELETE_ERASE);
    possible(l, !w->snapshot.members && !w->erasing && !r->is_new, SNAPSHOT, 0, 0);
    for (unsigned epoch = 0; epoch <= r->epoch && epoch < 16; epoch++) {
        possible(l, true, RESTORE, NOBODY, epoch);
        /* To a record from before a replacement. */
        for (unsigned n = 0; n < NODES && epoch == 0; n++)
            possible(l, is_member(r, n) && w->nodes[other_of(~r->members, n)].drbd.copy.exists,
                     RESTORE, n, epoch);
    }
}

unsigned world_moves(const struct world *w, enum move_class class, uint64_t kinds,
                     struct move ret_moves[MAX_MOVES])
{
    struct list l = {.w = w, .moves = ret_moves, .kinds = kinds};
    if (class == PROMPT)
        list_prompt(&l);
    else if (class == TIMEOUT)
        list_timeouts(&l, (struct move){.fair = true});
    else if (class == OWNER && check_rest(w))
        list_owner(&l);
    else if (class == COSTLY)
        list_costly(&l);
    return l.count;
}
