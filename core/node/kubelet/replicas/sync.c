/* One decision for one copy: gathers the arbiter's input, and passes on its output. */
#include "kube/volume/replica_record.h"
#include "kube/volume/replicated.h"
#include "lib/base/limits.h"
#include "lib/port/crypto.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_jobs.h"
#include "node/kubelet/volumes/volume_space.h"

enum {
    COMPARE_MS = 200,
    LEAVE_MS = 8 * 1000,   /* that a shutdown waits for the peer to claim the volume */
    ORPHAN_MS = 30 * 1000, /* in which the controller may create a lost record again */
};

static bool has_lasted(const struct replica *r, int64_t since_ms, int64_t duration_ms)
{
    return since_ms && replica_now_ms(r) - since_ms >= duration_ms;
}

static void track(const struct replica *r, bool holds, int64_t *since_ms)
{
    if (!holds)
        *since_ms = 0;
    else if (!*since_ms)
        *since_ms = replica_now_ms(r);
}

void replica_observe(struct replica *r, const struct drbd_status *device)
{
    const struct drbd_status *was = &r->device;
    const bool changed = was->link != device->link || was->disk != device->disk ||
                         was->peer_disk != device->peer_disk || was->primary != device->primary ||
                         was->suspended != device->suspended;
    if (changed)
        r->generation = 0;
    if (changed || !r->device_known || !r->settled || replica_now_ms(r) >= r->inspect_ms ||
        node_is_shutting_down(r->all->node))
        replica_wake(r);
    /* An earlier process has seen it begin. */
    if (device->suspended && was->link == DRBD_UNCONFIGURED)
        r->suspended_ms = replica_now_ms(r) - REPLICA_STOP_PODS_MS;
    r->device = *device;
    r->device_known = true;
    track(r, device->suspended, &r->suspended_ms);
    track(r, device->link && !drbd_is_connected(device), &r->alone_ms);
    if (drbd_is_connected(device))
        backoff_reset(&r->connect_backoff);
    if (r->rebuilding_ms && drbd_is_connected(device))
        r->rebuilding_ms =
            device->disk == DRBD_UP_TO_DATE ? 0 : replica_now_ms(r) + REPLICA_DETECTION_MS;
}

/* A failed attempt to join counts as a failed disk for a while, so that no epochs are used up. */
static enum replica_presence presence_of(const struct replica *r)
{
    const struct replica_lane *lane = &r->devices;
    const bool joins = lane->step == REPLICA_STEP_JOIN || lane->step == REPLICA_STEP_PROMOTE;
    return lane->failure.code && joins && replica_now_ms(r) < lane->retry_ms ? REPLICA_UNREADABLE
                                                                             : r->presence;
}

static struct replica_local local_of(struct replica *r, struct arena *a, const struct json *object)
{
    const struct node *n = r->all->node;
    const bool same_peer =
        replicated_is_peer(object, str_of(n->o.node_name), str_of(r->stored.peer));
    track(r, node_is_shutting_down(n) && !replica_awaits_pods(r, object), &r->leaving_ms);
    return (struct replica_local){
        .presence = presence_of(r),
        .stored = {.epoch = r->stored.epoch,
                   .id = r->stored.id,
                   .sole = r->stored.sole,
                   .other_peer = r->stored.id && !same_peer},
        .device = r->device,
        .generation = r->generation,
        .mounted = r->mounted,
        .needs_mount = r->mounted_bytes != r->stored.device_bytes,
        .kept = r->directory && r->presence == REPLICA_ABSENT &&
                deleted_volumes_may_keep(n->deleted_volumes, replica_path(r, a)),
        .has_pods = replica_has_pods(r, object),
        .suspended_long = has_lasted(r, r->suspended_ms, REPLICA_STOP_PODS_MS),
        .alone_long = has_lasted(r, r->alone_ms, REPLICA_TAKEOVER_MS),
        .leaving = r->leaving_ms,
        .overdue = has_lasted(r, r->leaving_ms, LEAVE_MS)};
}

/* Without a record, nothing is known but that a suspension must not outlast its deadline. */
static void sync_orphan(struct replica *r, struct arena *a)
{
    const struct replicas *m = r->all;
    struct replica_local l = local_of(r, a, NULL);
    const bool is_certain =
        m->records && cache_synced(m->records) && has_lasted(r, r->orphaned_ms, ORPHAN_MS);
    r->settled = false;
    if (r->device.link == DRBD_UNCONFIGURED && !r->files.busy && !r->room.measuring) {
        replica_free(r);
        return;
    }
    l.mounted = !r->unmounted;
    if (is_certain || l.leaving)
        replica_perform(r, a, NULL, &(struct replica_decision){.step = replica_decide_orphan(&l)});
    else if (l.suspended_long && l.has_pods)
        replica_perform(r, a, NULL, &(struct replica_decision){.step = REPLICA_STEP_STOP_PODS});
}

/* A restore of the store has given the port of a forgotten volume to this one. */
static void release_port(struct replica *r, struct arena *a)
{
    const struct replica_local l = {.device = r->device, .mounted = !r->unmounted};
    replica_perform(r, a, NULL, &(struct replica_decision){.step = replica_decide_orphan(&l)});
}

static bool is_being_filled_or_cloned(const struct node *n, const char *volume)
{
    return server_is_importing(n->server, volume) ||
           volume_jobs_is_restoring(n->volume_jobs, volume) || volume_clones_need(n, volume);
}

/* DRBD keeps trying the addresses that it was given. */
static bool has_old_addresses(const struct replica *r, const struct json *object)
{
    struct net_addr both[2];
    return r->device.link == DRBD_CONNECTING && replica_addresses(r, object, both) &&
           r->addresses != str_hash(str_make(both, sizeof both));
}

static void set_usable(struct replica *r, bool usable)
{
    if (usable == r->usable)
        return;
    r->usable = usable;
    if (usable) {
        replica_wake_pods(r);
        volume_space_invalidate(r->all->node->volume_space);
    }
}

static uint64_t new_epoch_id(void)
{
    uint64_t id;
    crypto_random(&id, sizeof id);
    return id | 1;
}

static void decide(struct replica *r, struct arena *a, const struct json *object)
{
    const struct node *n = r->all->node;
    struct replica_record record = replica_record_read(object, str_of(n->o.node_name));
    struct replica_local l = local_of(r, a, object);
    if (record.deletion && l.presence == REPLICA_ABSENT && !r->swept) {
        replica_perform(r, a, object, &(struct replica_decision){.step = REPLICA_STEP_ERASE});
        return;
    }
    r->swept &= record.deletion != REPLICA_NOT_DELETED;
    const bool moves = record.primary == REPLICA_SELF && record.wanted == REPLICA_PEER;
    if (moves && is_being_filled_or_cloned(n, r->name))
        record.wanted = REPLICA_SELF;
    if (has_old_addresses(r, object) && !record.takeover)
        l.device.link = DRBD_STANDALONE;
    struct replica_decision d = replica_decide(&record, &l, new_epoch_id());
    const bool in_sync = drbd_is_in_sync(&r->device);
    if (in_sync && !record.peer_current && !r->generation)
        r->inspect_ms = r->inspected_ms + COMPARE_MS;
    r->settled = in_sync && record.peer_current && !moves && !d.step && !replica_needed_bytes(r);
    set_usable(r, d.usable && !record.is_new && r->mounted_bytes);
    replica_write(r, a, object, &d);
    replica_perform(r, a, object, &d);
}

void replica_sync(void *replica)
{
    struct replica *r = replica;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    r->settled = false;
    if (r->devices.busy || r->pods_stopping || !r->device_known)
        return;
    /* After a restart without the API, only the runtime can find the pods. */
    if (!r->name[0] && !r->unmounted && has_lasted(r, r->suspended_ms, REPLICA_STOP_PODS_MS))
        replica_perform(r, &a, NULL, &(struct replica_decision){.step = REPLICA_STEP_UNMOUNT});
    if (!node_recovered(r->all->node))
        return;
    if (!r->text) {
        sync_orphan(r, &a);
        return;
    }
    const struct json *object = replica_object(r, &a);
    if (!object)
        return;
    replica_locate(r, &a, object);
    replica_fetch_key(r);
    const bool is_known = r->presence != REPLICA_UNREADABLE || r->unreadable.code;
    if (r->unreadable.code == E_EXISTS)
        release_port(r, &a);
    else if (is_known)
        decide(r, &a, object);
    /* A suspended primary must not wait for its disk to be read. */
    if (!r->devices.busy && !r->pods_stopping && replica_now_ms(r) >= r->inspect_ms &&
        (!r->device.suspended || r->presence == REPLICA_UNREADABLE))
        replica_inspect(r, object);
}
