/* The actions of lib/port/replica.h, as drbd_nl.c and drbdmeta perform their commands. */
#include <string.h>

#include "drbd_model_int.h"

enum { DONE, MORE };

static int take_down(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (node->device.primary)
        return -E_BUSY;
    drbd_state_disconnect(node, peer, DRBD_STANDALONE);
    if (has_disk(node))
        drbd_state_flush(node);
    node->device = (struct drbd_model_device){0};
    return 0;
}

static void reset_metadata(struct drbd_model_copy *copy)
{
    struct drbd_model_copy empty = {.ids.current = DRBD_MODEL_JUST_CREATED,
                                    .state = copy->state,
                                    .size_mib = copy->size_mib,
                                    .exists = copy->exists};
    memcpy(empty.data, copy->data, sizeof empty.data);
    memcpy(empty.durable, copy->durable, sizeof empty.durable);
    *copy = empty;
}

/* A missing copy exists only from store_state on. */
static int take_down_and_create(struct drbd_model_node *node, struct drbd_model_node *peer,
                                const struct drbd_model_call *call)
{
    const int error = take_down(node, peer);
    if (error)
        return error;
    if (!node->copy.exists)
        return call->create == REPLICA_EXISTING ? -E_NOT_FOUND : MORE;
    if (call->create == REPLICA_REBUILD)
        reset_metadata(&node->copy);
    return MORE;
}

static int store_state(struct drbd_model_copy *copy, const struct drbd_model_call *call)
{
    if (!copy->exists && call->create == REPLICA_EXISTING)
        return -E_NOT_FOUND;
    if (!copy->exists) {
        *copy = (struct drbd_model_copy){.ids.current = DRBD_MODEL_INITIAL_ID,
                                         .size_mib = call->size_mib,
                                         .exists = true,
                                         .consistent = true,
                                         .was_up_to_date = true};
        if (call->create != REPLICA_INITIAL)
            reset_metadata(copy);
    }
    copy->state = call->state;
    return MORE;
}

static void grow(struct drbd_model_node *node, uint32_t size_mib)
{
    if (size_mib > node->copy.size_mib)
        node->copy.size_mib = size_mib;
}

/* The driver clears the flag of an outdated peer, with which DRBD would attach it as UpToDate. */
static void attach(struct drbd_model_node *node, bool fencing)
{
    struct drbd_model_copy *c = &node->copy;
    struct drbd_model_device *d = &node->device;
    d->link = DRBD_STANDALONE;
    d->peer_disk = DRBD_UNKNOWN;
    const struct drbd_model_device old = *d;
    if (c->was_primary) {
        c->out_of_sync |= c->activity_log;
        c->crashed_primary = true;
    }
    c->activity_log = 0;
    d->fencing = fencing;
    if (!c->consistent)
        d->disk = DRBD_INCONSISTENT;
    else if (!c->was_up_to_date)
        d->disk = DRBD_OUTDATED;
    else
        d->disk = fencing ? DRBD_CONSISTENT : DRBD_UP_TO_DATE;
    drbd_state_changed(node, NULL, &old);
}

static void resume(struct drbd_model_node *node)
{
    struct drbd_model_device *d = &node->device;
    if (d->rotation_pending && has_disk(node))
        drbd_state_new_generation(node);
    else if (d->rotation_pending)
        d->exposed_id = ++node->last_id;
    d->rotation_pending = d->suspended = false;
    drbd_state_clear_log(node);
}

static int resume_and_promote(struct drbd_model_node *node, bool force)
{
    struct drbd_model_device *d = &node->device;
    const bool forced = force && d->disk == DRBD_OUTDATED;
    d->fencing = false;
    resume(node);
    if (d->disk != DRBD_UP_TO_DATE && !forced)
        return -E_IO;
    const struct drbd_model_device old = *d;
    d->primary = true;
    d->disk = DRBD_UP_TO_DATE;
    drbd_state_changed(node, NULL, &old);
    if (!node->copy.ids.bitmap || forced)
        drbd_state_new_generation(node);
    return DONE;
}

static int promote(struct drbd_model_node *node, struct drbd_model_node *peer,
                   const struct drbd_model_call *call, unsigned step)
{
    const bool up_to_date = node->device.disk == DRBD_UP_TO_DATE;
    switch (step) {
    case 1:
        drbd_state_disconnect(node, peer, DRBD_STANDALONE);
        return MORE;
    case 2:
        return call->verify && !up_to_date ? -E_CONFLICT : MORE;
    case 3:
        if (!up_to_date)
            return call->verify ? -E_IO : take_down_and_create(node, peer, call);
        drbd_state_flush(node);
        return MORE;
    case 4:
        if (node->copy.exists && !has_disk(node) &&
            !(node->copy.consistent && (node->copy.was_up_to_date || call->force)))
            return -E_CORRUPT;
        return store_state(&node->copy, call);
    case 5:
        if (node->device.link != DRBD_UNCONFIGURED && !has_disk(node))
            return -E_IO;
        grow(node, call->size_mib);
        if (!has_disk(node))
            attach(node, false);
        return MORE;
    default:
        return resume_and_promote(node, call->force);
    }
}

static int join(struct drbd_model_node *node, struct drbd_model_node *peer,
                const struct drbd_model_call *call, unsigned part)
{
    if (part == 0)
        return take_down_and_create(node, peer, call);
    if (part == 1)
        return store_state(&node->copy, call);
    grow(node, call->size_mib);
    attach(node, true);
    return DONE;
}

static int connect_peer(struct drbd_model_node *node, struct drbd_model_node *peer,
                        const struct drbd_model_call *call, unsigned part)
{
    drbd_state_disconnect(node, peer, DRBD_STANDALONE);
    if (!has_disk(node))
        return -E_CONFLICT;
    grow(node, call->size_mib);
    if (part == 0)
        return store_state(&node->copy, call);
    node->device.fencing = true;
    node->device.link = DRBD_CONNECTING;
    node->device.secret = call->secret;
    return DONE;
}

/* A suspension outlasts the role. */
static int demote(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (node->device.write[block] == DRBD_WRITE_IN_FLIGHT)
            return -E_BUSY;
    if (!node->device.primary)
        return DONE;
    drbd_model_barrier(node, peer);
    const struct drbd_model_device old = node->device;
    node->device.primary = false;
    drbd_state_changed(node, peer, &old);
    drbd_state_send(node, peer);
    return DONE;
}

static int abandon(struct drbd_model_node *node, struct drbd_model_node *peer, unsigned part)
{
    if (part == 0) {
        drbd_state_disconnect(node, peer, DRBD_STANDALONE);
        drbd_state_detach(node, peer);
        return MORE;
    }
    resume(node);
    return DONE;
}

int drbd_model_act_part(struct drbd_model_node *node, struct drbd_model_node *peer,
                        const struct drbd_model_call *call, unsigned part)
{
    switch (call->action) {
    case REPLICA_PROMOTE:
        return promote(node, peer, call, part + 1);
    case REPLICA_JOIN:
        return join(node, peer, call, part);
    case REPLICA_CONNECT:
        return connect_peer(node, peer, call, part);
    case REPLICA_DISCONNECT:
        drbd_state_disconnect(node, peer, DRBD_STANDALONE);
        return DONE;
    case REPLICA_DEMOTE:
        return demote(node, peer);
    case REPLICA_ABANDON:
        return abandon(node, peer, part);
    case REPLICA_DOWN:
        return take_down(node, peer);
    default:
        return DONE;
    }
}

int drbd_model_act(struct drbd_model_node *node, struct drbd_model_node *peer,
                   const struct drbd_model_call *call)
{
    int result = MORE;
    for (unsigned part = 0; result == MORE; part++)
        result = drbd_model_act_part(node, peer, call, part);
    return result;
}
