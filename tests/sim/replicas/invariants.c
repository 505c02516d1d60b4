/* What must hold in each state, across each move, and when nothing happens any more. */
#include <string.h>

#include "world.h"

static bool is_current_member(const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n];
    const struct report *report = &w->record.reports[n];
    const union stored stored = {.state = node->drbd.copy.state};
    return report->state == REPLICA_IN_SYNC && report->candidate && !report->leaving &&
           report->promoted == (n == w->record.primary) && stored.id == w->record.id &&
           drbd_model_is_live(&node->drbd) && drbd_model_generation(&node->drbd) &&
           !node->leaving && !node->unreadable && !node->step.step && !node->old_record.members &&
           !node->old_observation.valid;
}

bool world_is_healthy(const struct world *w)
{
    const struct record *r = &w->record;
    if (!r->peer_current || r->primary != r->wanted || r->members != r->epoch_members ||
        r->deletion || r->is_new || r->takeover || r->promote != NOBODY || w->late_write.members)
        return false;
    return w->nodes[r->primary].mounted_size >= r->size && is_current_member(w, r->primary) &&
           is_current_member(w, other_of(r->members, r->primary));
}

/* For the owner, because no node can prove that its copy is current. */
bool world_may_wait(const struct world *w)
{
    for (unsigned n = 0; n < NODES; n++)
        if (w->nodes[n].dead)
            return w->forced;
    return w->fault == SEVERAL_FAULTS && (w->lost_copy || w->forced);
}

bool world_has_all_writes(const struct world *w, unsigned n)
{
    const struct drbd_model_copy *copy = &w->nodes[n].drbd.copy;
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (w->writes[block] == ACKNOWLEDGED && !copy->data[block])
            return false;
    return copy->exists && copy->consistent;
}

static bool has_current_copy(const struct world *w)
{
    for (unsigned n = 0; n < NODES; n++)
        if (world_has_all_writes(w, n) && !w->nodes[n].overruled)
            return true;
    return false;
}

/* A primary whose I/O hangs can serve old data from its cache. Only its timer limits that. */
static const char *check_primaries(const struct world *w)
{
    unsigned writers = 0;
    for (const struct node *node = w->nodes; node < w->nodes + NODES; node++) {
        if (!node->drbd.device.primary || node_is_stalled(node) || node->overruled)
            continue;
        uint32_t value;
        for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++) {
            if (!drbd_model_read(&node->drbd, &w->nodes[node->peer].drbd, block, &value))
                break;
            writers += block == 0;
            if (w->writes[block] == ACKNOWLEDGED && !value)
                return "a primary lacks an acknowledged write";
        }
    }
    return writers > 1 ? "two nodes can acknowledge writes" : NULL;
}

static bool is_empty(const struct drbd_model_copy *copy)
{
    return copy->exists && copy->ids.current == DRBD_MODEL_JUST_CREATED;
}

static const char *check_copies(const struct world *before, const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n];
    const struct drbd_model_copy *old = &before->nodes[n].drbd.copy, *copy = &node->drbd.copy;
    const struct drbd_model_copy *peer = &w->nodes[node->peer].drbd.copy;
    const struct drbd_status status = drbd_model_status(&node->drbd);
    const struct drbd_status peers = drbd_model_status(&w->nodes[node->peer].drbd);
    if (drbd_model_is_live(&node->drbd) && drbd_is_in_sync(&status) && drbd_is_in_sync(&peers) &&
        memcmp(copy->data, peer->data, sizeof copy->data) != 0)
        return "copies that are in sync differ";
    const bool beside_new = status.link > DRBD_CONNECTED && peer->out_of_sync & DRBD_MODEL_REST &&
                            before->nodes[node->peer].drbd.copy.out_of_sync & DRBD_MODEL_REST;
    const bool grows = copy->out_of_sync & ~old->out_of_sync & DRBD_MODEL_REST && !beside_new &&
                       !is_empty(old) && !is_empty(&before->nodes[node->peer].drbd.copy);
    if (old->exists && (grows || (is_empty(copy) && !is_empty(old))) && !w->lost_copy && !w->forced)
        return "all blocks are sent again";
    return NULL;
}

/* None of these faults concerns the pods. */
static const char *check_undisturbed(const struct world *before, const struct world *w)
{
    const unsigned primary = before->record.wanted;
    if (w->fault != UNREADABLE && w->fault != RESIZE && w->fault != RESTORE)
        return NULL;
    const bool stays = w->record.wanted == primary && w->nodes[primary].drbd.device.primary &&
                       before->nodes[primary].has_pods <= w->nodes[primary].has_pods;
    return stays || w->lost_copy ? NULL : "a healthy primary is stopped";
}

/* Of a node that knows its present state. */
static const char *check_choice(const struct world *before, const struct world *w, unsigned n)
{
    const struct node *node = &before->nodes[n];
    const bool claims = w->record.id != before->record.id && w->record.primary == n;
    if (node->old_observation.valid)
        return NULL;
    if (claims && (node->unreadable || node->disk_broken))
        return "a node claims an epoch that it cannot join";
    const bool offers = w->record.reports[n].candidate > before->record.reports[n].candidate;
    if (offers && w->record.peer_current && !w->forced && !world_has_all_writes(before, n))
        return "a candidate lacks an acknowledged write";
    if (node_record(before, n)->deletion && w->nodes[n].drbd.copy.exists > node->drbd.copy.exists)
        return "a copy of a deleted volume is created";
    return NULL;
}

static const char *check_decision(const struct world *w, unsigned n,
                                  const struct replica_decision *d)
{
    const struct node *node = &w->nodes[n];
    if (node->old_observation.valid)
        return NULL;
    if (node->overdue && node->drbd.device.link && !d->step)
        return "a volume blocks a shutdown";
    if (d->usable && (!node->mounted_size || !node->drbd.device.primary))
        return "a volume is usable without a mount";
    return NULL;
}

/* The controller relies on that when it force-deletes them. */
static bool stops_pods_in_time(const struct world *w, unsigned n)
{
    const struct node *node = &w->nodes[n];
    if (!node->has_pods || !node->drbd.device.suspended || node->old_observation.valid)
        return true;
    const enum replica_step step = node_decide(w, n, true).step;
    return step == REPLICA_STEP_STOP_PODS || step == REPLICA_STEP_PROMOTE;
}

const char *check_move(const struct world *before, const struct world *after, struct move move)
{
    const char *violation = check_primaries(after);
    for (unsigned each = 0; each < NODES && !violation; each++)
        violation = check_copies(before, after, each);
    if (!violation && move.kind == DECIDE)
        violation = check_choice(before, after, move.node);
    if (!violation)
        violation = check_undisturbed(before, after);
    if (violation)
        return violation;
    const unsigned n = move.node % NODES;
    const struct record *seen = node_record(before, n);
    const bool is_spare = before->nodes[n].step.step == REPLICA_STEP_ERASE ||
                          seen->reports[other_of(seen->members, n)].state == REPLICA_KEPT;
    /* After a wipe, a write may end that only the lost disk had, or the other had not flushed. The
     * other may also be erased, because the lost one was reported as kept. */
    const bool is_physical = before->writes[POD_BLOCK] == IN_FLIGHT || move.kind == POWER_OFF ||
                             (move.kind >= POWER && move.kind <= DEATH) || is_spare;
    const bool was_ordered = after->erasing || move.kind == WIPE || after->forced;
    if (!was_ordered && has_current_copy(before) && !has_current_copy(after) &&
        after->writes[FORMAT_BLOCK] == ACKNOWLEDGED && !(is_physical && after->lost_copy))
        return "no copy has all acknowledged writes any more";
    if (move.kind == OVERDUE && move.fair && after->fault == SHUTDOWN)
        return "a shutdown has to wait for its deadline";
    if (move.kind == NOTICE && !stops_pods_in_time(after, n))
        return "a suspended primary keeps its pods";
    if (!after->nodes[n].step.step && (after->nodes[n].overdue || move.kind == POD_START)) {
        const struct replica_decision d = node_decide(after, n, false);
        return check_decision(after, n, &d);
    }
    return NULL;
}

static const char *check_deleted(const struct world *w)
{
    for (unsigned n = 0; n < NODES; n++) {
        const struct node *node = &w->nodes[n];
        const enum replica_state state = w->record.reports[n].state;
        if (!is_member(&w->record, n))
            continue;
        if (node->drbd.device.link || (node->drbd.copy.exists && !node->kept) ||
            (state != REPLICA_KEPT && state != REPLICA_ERASED))
            return "a deletion does not end";
    }
    return NULL;
}

const char *check_rest(const struct world *w)
{
    const struct record *r = &w->record;
    if (r->deletion)
        return check_deleted(w);
    const bool runs = w->nodes[r->wanted].has_pods && !node_is_stalled(&w->nodes[r->wanted]);
    if (w->nodes[other_of(r->members, r->wanted)].dead)
        return runs ? NULL : "the surviving copy is not usable";
    if (w->nodes[other_of(~r->members, NOBODY)].drbd.device.link)
        return "a former member keeps its device";
    if (world_may_wait(w) && !w->nodes[r->wanted].drbd.copy.consistent &&
        !w->nodes[other_of(r->members, r->wanted)].drbd.copy.consistent)
        return NULL;
    return runs && world_is_healthy(w) ? NULL : "the volume does not become healthy";
}
