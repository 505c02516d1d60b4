/* What each move does. */
#include <string.h>

#include "world.h"

void world_overrule(struct world *w, unsigned promoted)
{
    for (unsigned n = 0; n < NODES; n++)
        if (n != promoted || !w->nodes[n].drbd.device.primary || w->nodes[n].drbd.device.disk)
            w->nodes[n].overruled = n != promoted;
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (w->writes[block] && !w->nodes[promoted].drbd.copy.durable[block])
            w->writes[block] = UNACKNOWLEDGED;
}

static void commit(struct world *w, const struct record *next)
{
    if (next->forced && next->id != w->record.id && w->record.promote == next->primary)
        world_overrule(w, next->primary);
    w->record = *next;
}

static const char *decide(struct world *w, struct move move)
{
    const unsigned n = move.node;
    const struct replica_decision d = node_decide(w, n, move.argument & TIMERS);
    if (move.argument & DO_STEP)
        w->nodes[n].step = node_step(w, n, &d);
    if (move.argument & (DO_WRITE | LATE_WRITE)) {
        const struct record next = record_written(&w->record, n, &d);
        if (!record_matches_object(&w->record, n, &d))
            return "the real record is read or written in another way";
        if (move.argument & LATE_WRITE)
            w->late_write = next;
        else
            commit(w, &next);
    }
    return move.argument & DO_STEP ? node_run(w, n, move.stop) : NULL;
}

static const char *shake_hands(struct world *w, unsigned n, bool both)
{
    struct drbd_model_node *peer = node_peer(w, n);
    const enum drbd_model_handshake result = drbd_model_handshake(&w->nodes[n].drbd, peer, both);
    w->diverged =
        result >= DRBD_HANDSHAKE_SPLIT_BRAIN && w->nodes[n].drbd.device.disk && peer->device.disk;
    return w->diverged && !w->forced ? "split brain" : NULL;
}

static void power_off(struct world *w, unsigned n)
{
    struct node *node = &w->nodes[n];
    drbd_model_power_cut(&node->drbd, node_peer(w, n), true);
    *node = (struct node){.drbd = node->drbd,
                          .off = true,
                          .disk_broken = node->disk_broken,
                          .never_read = node->disk_broken,
                          .kept = node->kept,
                          .overruled = node->overruled};
}

static void break_disk(struct world *w, unsigned n, bool wipe)
{
    struct node *node = &w->nodes[n];
    drbd_model_disk_error(&node->drbd, node_peer(w, n));
    node->disk_broken = true;
    node->never_read |= node->off;
    if (!wipe)
        return;
    node->drbd.copy = (struct drbd_model_copy){0};
    node->kept = false;
    w->lost_copy = true;
}

static void replace(struct world *w, unsigned n)
{
    struct record *r = &w->record;
    const uint8_t other = other_of(r->members, n);
    r->members = (uint8_t)(1U << other | 1U << other_of(~r->members, n));
    r->wanted = other;
    w->lost_copy = true;
}

/* Only the record says why one copy is enough. */
static bool needs_its_record(const struct world *w)
{
    for (unsigned n = 0; n < NODES; n++)
        if (is_member(&w->record, n) && !w->nodes[n].drbd.copy.exists)
            return true;
    return w->record.is_new || w->record.deletion;
}

static void restore(struct world *w, struct move move)
{
    w->lost_copy |= needs_its_record(w);
    if (move.node != NOBODY) {
        replace(w, move.node);
        w->fault = SEVERAL_FAULTS;
    }
    w->record.epoch = move.argument;
    record_forget(&w->record);
}

static void apply_fault(struct world *w, struct move move)
{
    struct node *node = &w->nodes[move.node % NODES];
    struct record *r = &w->record;
    switch (move.kind) {
    case POWER:
    case DEATH:
        power_off(w, move.node);
        node->dead = move.kind == DEATH;
        break;
    case BLACKOUT:
        for (unsigned n = 0; n < NODES; n++)
            if (is_member(r, n) || w->nodes[n].drbd.device.link)
                power_off(w, n);
        break;
    case DISK:
    case WIPE:
        break_disk(w, move.node, move.kind == WIPE);
        break;
    case UNREADABLE:
        node->unreadable = true;
        node->never_read = move.argument; /* the kubelet has restarted */
        break;
    case PARTITION:
        w->partitioned = true;
        for (unsigned n = 0; n < NODES; n++)
            drbd_model_cut(&w->nodes[n].drbd, node_peer(w, n));
        break;
    case SHUTDOWN:
        node->leaving = true;
        break;
    case MOVE:
    case TAKEOVER:
        r->wanted = move.node;
        r->takeover = move.kind == TAKEOVER;
        break;
    case RESIZE:
        r->size++;
        break;
    case REPLACE:
        replace(w, move.node);
        break;
    case DELETE:
        r->deletion = move.argument;
        w->erasing |= move.argument == REPLICA_DELETE_ERASE;
        break;
    case RESTORE:
        restore(w, move);
        break;
    case SNAPSHOT:
        w->snapshot = *r;
        break;
    default:
        r->promote = r->wanted = move.node;
        r->promote_epoch = r->epoch;
        w->forced = true;
        w->diverged = false;
    }
}

static const char *apply_kind(struct world *w, struct move move)
{
    const unsigned n = move.node % NODES;
    struct node *node = &w->nodes[n];
    const char *violation = NULL;
    switch (move.kind) {
    case BOOT:
        node->off = false;
        break;
    case REPAIR:
        node->disk_broken = node->unreadable = node->never_read = false;
        break;
    case HEAL:
        w->partitioned = false;
        break;
    case SEE_RECORD:
        node->old_record = (struct record){0};
        break;
    case SEE_DEVICE:
        node->old_observation = (struct observation){0};
        break;
    case COMMIT:
        commit(w, &w->late_write);
        w->late_write = (struct record){0};
        break;
    case CONTINUE:
        return node_run(w, n, move.stop);
    case NOTICE:
        drbd_model_notice(&node->drbd);
        break;
    case HANDSHAKE:
    case HALF_HANDSHAKE:
        return shake_hands(w, n, move.kind == HANDSHAKE);
    case RESYNC:
        drbd_model_resync(&node->drbd, node_peer(w, n));
        break;
    case BARRIER:
        drbd_model_barrier(&node->drbd, node_peer(w, n));
        break;
    case RESTORE_COPY:
        node->kept = false;
        node->old_observation = (struct observation){0};
        break;
    case DECIDE:
        return decide(w, move);
    case ERROR:
        violation = decide(w, move);
        node->step = (struct step){0};
        node->old_observation = (struct observation){0};
        node->unreadable = true;
        break;
    case POWER_OFF:
        power_off(w, n);
        break;
    case OVERDUE:
        node->overdue = true;
        break;
    case POD_START:
    case POD_END:
        node->has_pods = move.kind == POD_START;
        break;
    case POD_WRITE:
        drbd_model_write(&node->drbd, node_peer(w, n), POD_BLOCK, 1);
        w->writes[POD_BLOCK] = IN_FLIGHT;
        w->writer = (uint8_t)n;
        break;
    case CLEAR_NEW:
        w->record.is_new = false;
        if (!w->forced && w->nodes[w->record.primary].drbd.copy.data[FORMAT_BLOCK])
            w->writes[FORMAT_BLOCK] = ACKNOWLEDGED;
        break;
    case CLEAR_TAKEOVER:
        w->record.takeover = false;
        break;
    case FAIL_OVER:
        w->record.wanted = (uint8_t)n;
        break;
    case UNDELETE:
        w->record.deletion = REPLICA_NOT_DELETED;
        break;
    case ROLL_BACK:
        w->lost_copy |= needs_its_record(w);
        w->record = w->snapshot;
        w->snapshot = (struct record){0};
        w->fault = SEVERAL_FAULTS;
        break;
    default:
        apply_fault(w, move);
    }
    return violation;
}

/* A process that has had SIGKILL never sees the result. */
static void end_write(struct world *w)
{
    const struct node *writer = &w->nodes[w->writer];
    const enum drbd_model_write result = writer->drbd.device.write[POD_BLOCK];
    if (w->writes[POD_BLOCK] != IN_FLIGHT || (result == DRBD_WRITE_IN_FLIGHT && writer->has_pods))
        return;
    const bool seen = result == DRBD_WRITE_DONE && writer->has_pods && !writer->overruled;
    w->writes[POD_BLOCK] = seen ? ACKNOWLEDGED : UNACKNOWLEDGED;
}

static bool is_beside_diskless_primary(const struct drbd_model_device *d)
{
    return d->disk == DRBD_UP_TO_DATE && d->peer_primary && d->peer_disk == DRBD_DISKLESS;
}

/* The limit of DRBD that docs/internals/replication.md describes. The primary's further writes are
 * given up, and the copies may diverge. If it has also missed the end of a resynchronization, DRBD
 * cannot tell that, and the writes since then are lost. */
static void excuse_drbd(const struct world *before, struct world *w, unsigned n)
{
    const struct node *old = &before->nodes[n], *now = &w->nodes[n];
    const bool serves = now->drbd.device.primary && now->drbd.device.disk == DRBD_DISKLESS &&
                        now->drbd.device.peer_disk == DRBD_UP_TO_DATE &&
                        old->drbd.device.peer_disk != DRBD_UP_TO_DATE;
    const bool is_misled = is_beside_diskless_primary(&now->drbd.device) &&
                           !is_beside_diskless_primary(&old->drbd.device);
    if (!serves && !is_misled)
        return;
    const unsigned primary = serves ? n : now->peer, secondary = serves ? now->peer : n;
    const struct drbd_model_node *source = &before->nodes[primary].drbd;
    const struct drbd_model_ids *ids = &source->copy.ids;
    if (source->device.link == DRBD_SYNC_SOURCE && !source->device.exchanging_bitmaps)
        return;
    if (source->copy.exists && !ids->bitmap && !source->copy.out_of_sync)
        return;
    w->forced = true;
    w->fault = SEVERAL_FAULTS;
    if (ids->current == before->nodes[secondary].drbd.copy.ids.current)
        world_overrule(w, secondary);
    w->nodes[primary].overruled = true;
}

const char *world_apply(struct world *w, struct move move)
{
    const struct world before = *w;
    const char *violation = apply_kind(w, move);
    end_write(w);
    if (move.faults)
        w->fault = !w->fault && world_is_healthy(&before) ? move.kind : SEVERAL_FAULTS;
    if (move.delays || move.miss_record || move.miss_device)
        w->fault = SEVERAL_FAULTS;
    if (memcmp(&before.record, &w->record, sizeof w->record) != 0)
        w->late_write = (struct record){0};
    for (unsigned n = 0; n < NODES; n++) {
        excuse_drbd(&before, w, n);
        if (move.miss_record >> n & 1)
            w->nodes[n].old_record = before.record;
        if (move.miss_device >> n & 1)
            w->nodes[n].old_observation = node_observe(&before.nodes[n]);
    }
    if (!violation)
        violation = check_move(&before, w, move);
    world_canonicalize(w);
    return violation;
}

struct move world_missable(const struct world *before, const struct world *after, struct move move)
{
    /* Renaming may make a record look changed. Missing that is harmless, and only costs time. */
    const bool record_changed = memcmp(&before->record, &after->record, sizeof after->record) != 0;
    const bool ran_step = move.kind == CONTINUE || move.kind == RESTORE_COPY ||
                          ((move.kind == DECIDE || move.kind == ERROR) && move.argument & DO_STEP);
    const bool writes = move.kind == DECIDE ? move.argument & DO_WRITE
                                            : move.kind == COMMIT || move.kind >= CLEAR_NEW;
    for (unsigned n = 0; n < NODES; n++) {
        const struct node *node = &before->nodes[n];
        if (node->off || after->nodes[n].off || !is_member(node_record(before, n), n))
            continue;
        if (writes && (record_changed || move.kind == DECIDE) && !node->old_record.members)
            move.miss_record |= 1U << n;
        struct observation old = node_observe(node), now = node_observe(&after->nodes[n]);
        old.stored = now.stored;
        memcpy(old.generation, now.generation, sizeof old.generation);
        if (memcmp(&old, &now, sizeof old) != 0 && !node->old_observation.valid &&
            !after->nodes[n].step.step && !(ran_step && move.node == n))
            move.miss_device |= 1U << n;
    }
    return move;
}
