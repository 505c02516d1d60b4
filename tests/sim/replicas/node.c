/* A node's kubelet and runtime: what they give the arbiter, and how they perform its steps. */
#include "world.h"

struct observation node_observe(const struct node *node)
{
    const struct drbd_status s = drbd_model_status(&node->drbd);
    const uint64_t generation = drbd_model_generation(&node->drbd);
    const bool present = node->drbd.copy.exists && !node->kept;
    struct observation o = {.presence = present ? REPLICA_PRESENT : REPLICA_ABSENT,
                            .link = s.link,
                            .disk = s.disk,
                            .peer_disk = s.peer_disk,
                            .primary = s.primary,
                            .peer_primary = s.peer_primary,
                            .suspended = s.suspended,
                            .out_of_sync = s.out_of_sync_bytes,
                            .generation = {(uint8_t)(generation >> 32), (uint8_t)generation},
                            .kept = node->kept,
                            .valid = true};
    if (node->disk_broken || node->unreadable)
        o.presence = REPLICA_UNREADABLE;
    if (present && !node->never_read)
        o.stored.state = node->drbd.copy.state;
    return o;
}

const struct record *node_record(const struct world *w, unsigned n)
{
    return w->nodes[n].old_record.members ? &w->nodes[n].old_record : &w->record;
}

static struct observation last_observation(const struct node *node)
{
    return node->old_observation.valid ? node->old_observation : node_observe(node);
}

struct replica_decision node_decide(const struct world *w, unsigned n, bool timers)
{
    const struct node *node = &w->nodes[n];
    const struct record *r = node_record(w, n);
    const struct observation o = last_observation(node);
    const struct replica_local l = {
        .presence = o.presence,
        .stored = {.epoch = o.stored.epoch,
                   .id = o.stored.id,
                   .sole = o.stored.sole,
                   .other_peer = o.stored.id && o.stored.peer != other_of(r->members, n)},
        .device = {.link = o.link,
                   .disk = o.disk,
                   .peer_disk = o.peer_disk,
                   .primary = o.primary,
                   .peer_primary = o.peer_primary,
                   .suspended = o.suspended,
                   .out_of_sync_bytes = o.out_of_sync},
        .generation = (uint64_t)o.generation[0] << 32 | o.generation[1],
        .mounted = node->mounted_size,
        .needs_mount = node->mounted_size < node->drbd.copy.size_mib,
        .kept = o.kept,
        .has_pods = node->has_pods,
        .suspended_long = timers && o.suspended,
        .alone_long = timers && o.link < DRBD_CONNECTED,
        .leaving = node->leaving,
        .overdue = node->overdue};
    if (!is_member(r, n))
        return (struct replica_decision){.step = replica_decide_orphan(&l)};
    const struct replica_record record = record_read(r, n);
    return replica_decide(&record, &l, NEW_EPOCH_ID);
}

struct step node_step(const struct world *w, unsigned n, const struct replica_decision *d)
{
    const struct record *r = node_record(w, n);
    struct step step = {.step = d->step};
    if (d->step == REPLICA_STEP_PROMOTE || d->step == REPLICA_STEP_JOIN) {
        step.stored = (union stored){.epoch = r->epoch,
                                     .id = r->id,
                                     .peer = other_of(r->epoch_members, n),
                                     .sole = d->step == REPLICA_STEP_PROMOTE};
        step.size = r->epoch_size;
        step.create = d->create;
        step.verify = d->verify;
        step.force = d->force;
    } else if (d->step == REPLICA_STEP_CONNECT) {
        step.stored = last_observation(&w->nodes[n]).stored;
        step.stored.sole = false;
        step.size = r->epoch_size;
        step.peer = other_of(r->members, n);
    }
    step.is_ordered = (d->step == REPLICA_STEP_MOUNT && r->is_new) ||
                      (d->step == REPLICA_STEP_PROMOTE && r->forced);
    return step;
}

unsigned node_step_parts(enum replica_step step)
{
    switch (step) {
    case REPLICA_STEP_NONE:
        return 0;
    case REPLICA_STEP_PROMOTE:
        return 6;
    case REPLICA_STEP_JOIN:
        return 3;
    case REPLICA_STEP_CONNECT:
    case REPLICA_STEP_ABANDON:
        return 2;
    default:
        return 1;
    }
}

struct drbd_model_node *node_peer(struct world *w, unsigned n)
{
    return &w->nodes[w->nodes[n].peer].drbd;
}

/* A write would not end now. */
bool node_is_stalled(const struct node *node)
{
    const struct drbd_model_device *d = &node->drbd.device;
    return d->suspended || (d->cut && d->peer_disk != DRBD_DISKLESS);
}

static void mount(struct world *w, unsigned n, bool format)
{
    struct node *node = &w->nodes[n];
    uint32_t formatted;
    if (node_is_stalled(node) ||
        !drbd_model_read(&node->drbd, node_peer(w, n), FORMAT_BLOCK, &formatted))
        return;
    if (format && !formatted) {
        drbd_model_write(&node->drbd, node_peer(w, n), FORMAT_BLOCK, 1);
        drbd_model_barrier(&node->drbd, node_peer(w, n));
    }
    node->mounted_size = node->drbd.copy.size_mib ? (uint8_t)node->drbd.copy.size_mib : 1;
}

static bool needs_disk(const struct step *step)
{
    return (step->step == REPLICA_STEP_PROMOTE && step->part >= 2) ||
           (step->step == REPLICA_STEP_JOIN && step->part >= 1) ||
           step->step == REPLICA_STEP_CONNECT || step->step >= REPLICA_STEP_KEEP;
}

/* True if another part follows. */
static bool run_action(struct world *w, unsigned n, const struct step *step)
{
    static const enum replica_action actions[] = {
        [REPLICA_STEP_PROMOTE] = REPLICA_PROMOTE, [REPLICA_STEP_JOIN] = REPLICA_JOIN,
        [REPLICA_STEP_CONNECT] = REPLICA_CONNECT, [REPLICA_STEP_DISCONNECT] = REPLICA_DISCONNECT,
        [REPLICA_STEP_DEMOTE] = REPLICA_DEMOTE,   [REPLICA_STEP_ABANDON] = REPLICA_ABANDON,
        [REPLICA_STEP_DOWN] = REPLICA_DOWN,
    };
    struct node *node = &w->nodes[n];
    const struct drbd_model_call call = {.action = actions[step->step],
                                         .create =
                                             node->disk_broken ? REPLICA_EXISTING : step->create,
                                         .verify = step->verify,
                                         .force = step->force,
                                         .state = step->stored.state,
                                         .secret = step->stored.id,
                                         .size_mib = step->size};
    if (step->step == REPLICA_STEP_DEMOTE && node->mounted_size)
        return false;
    if (step->is_ordered && step->part == 3)
        world_overrule(w, n);
    const int result = drbd_model_act_part(&node->drbd, node_peer(w, n), &call, step->part);
    if (step->step == REPLICA_STEP_CONNECT && result == 0)
        node->peer = step->peer;
    return result == 1;
}

const char *node_run(struct world *w, unsigned n, unsigned stop)
{
    struct node *node = &w->nodes[n];
    struct step *step = &node->step;
    for (bool more = true; more; step->part++) {
        if (step->part + 1U == stop)
            return NULL;
        more = false;
        if (node->disk_broken && needs_disk(step))
            break;
        switch (step->step) {
        case REPLICA_STEP_MOUNT:
            mount(w, n, step->is_ordered);
            break;
        case REPLICA_STEP_STOP_PODS:
            node->has_pods = false;
            break;
        case REPLICA_STEP_UNMOUNT:
            if (node->has_pods)
                return "a volume is unmounted under a pod";
            if (node_is_stalled(node))
                break;
            /* Its last commit has a flush, which waits for the peer. */
            drbd_model_barrier(&node->drbd, node_peer(w, n));
            node->mounted_size = 0;
            break;
        case REPLICA_STEP_KEEP:
        case REPLICA_STEP_ERASE:
            if (node->drbd.device.link != DRBD_UNCONFIGURED)
                return "the files of a device are removed";
            node->kept = step->step == REPLICA_STEP_KEEP && node->drbd.copy.exists;
            if (!node->kept)
                node->drbd.copy = (struct drbd_model_copy){0};
            break;
        default:
            more = run_action(w, n, step);
        }
    }
    *step = (struct step){0};
    node->old_observation = (struct observation){0};
    return NULL;
}
