/* The handshake and the resynchronization. They follow drbd_receiver.c and drbd_worker.c. */
#include "drbd_model_int.h"
#include "lib/base/assert.h"

/* What the generation IDs say of a node. The peer's is the negative, up to FULL_SOURCE. */
enum relation {
    FULL_TARGET = -2,
    TARGET,
    EQUAL,
    SOURCE,
    FULL_SOURCE,
    SPLIT_BRAIN,
    OLD_SPLIT_BRAIN,
    UNRELATED
};

static bool in_history(const struct drbd_model_ids *ids, uint32_t id)
{
    return ids->history[0] == id || ids->history[1] == id;
}

static void retire_bitmap_id(struct drbd_model_ids *ids)
{
    if (!ids->bitmap)
        return;
    ids->history[1] = ids->history[0];
    ids->history[0] = ids->bitmap;
    ids->bitmap = 0;
}

/* Rules 34 to 41. */
static enum relation compare_same_generation(const struct drbd_model_node *a,
                                             const struct drbd_model_node *b, bool wins_tie)
{
    if (!a->copy.ids.bitmap != !b->copy.ids.bitmap)
        return a->copy.ids.bitmap ? SOURCE : TARGET;
    if (!a->copy.crashed_primary && !b->copy.crashed_primary)
        return EQUAL;
    if (a->device.primary && b->device.primary)
        return OLD_SPLIT_BRAIN;
    if (a->device.primary || b->device.primary)
        return a->device.primary ? SOURCE : TARGET;
    if (a->copy.crashed_primary && b->copy.crashed_primary)
        return wins_tie ? SOURCE : TARGET;
    return a->copy.crashed_primary ? SOURCE : TARGET;
}

static enum relation compare_ids(const struct drbd_model_node *a, const struct drbd_model_node *b,
                                 bool wins_tie)
{
    const struct drbd_model_ids *own = &a->copy.ids, *other = &b->copy.ids;
    if (own->current == DRBD_MODEL_JUST_CREATED)
        return other->current == DRBD_MODEL_JUST_CREATED ? EQUAL : FULL_TARGET;
    if (other->current == DRBD_MODEL_JUST_CREATED)
        return FULL_SOURCE;
    if (own->current == other->current)
        return compare_same_generation(a, b, wins_tie);
    if (own->current == other->bitmap)
        return TARGET;
    if (in_history(other, own->current))
        return FULL_TARGET;
    if (own->bitmap == other->current)
        return SOURCE;
    if (in_history(own, other->current))
        return FULL_SOURCE;
    if (own->bitmap && own->bitmap == other->bitmap)
        return SPLIT_BRAIN;
    /* Two empty places of the history match too. */
    if (in_history(other, own->history[0]) || in_history(other, own->history[1]))
        return OLD_SPLIT_BRAIN;
    return UNRELATED;
}

static enum relation compare(const struct drbd_model_node *a, const struct drbd_model_node *b,
                             bool wins_tie)
{
    if (!has_disk(a) || !has_disk(b))
        return EQUAL;
    const enum relation by_ids = compare_ids(a, b, wins_tie);
    const bool whole = a->device.disk > DRBD_INCONSISTENT;
    if (by_ids == UNRELATED || whole == (b->device.disk > DRBD_INCONSISTENT))
        return by_ids;
    if (by_ids == OLD_SPLIT_BRAIN || by_ids == FULL_SOURCE || by_ids == FULL_TARGET)
        return whole ? FULL_SOURCE : FULL_TARGET;
    return whole ? SOURCE : TARGET;
}

static enum drbd_model_handshake judge(const struct drbd_model_node *a,
                                       const struct drbd_model_node *b, enum relation relation)
{
    const struct drbd_model_device *d = &a->device;
    if (d->secret != b->device.secret)
        return DRBD_HANDSHAKE_WRONG_SECRET;
    if (relation >= SPLIT_BRAIN)
        return relation == UNRELATED ? DRBD_HANDSHAKE_UNRELATED : DRBD_HANDSHAKE_SPLIT_BRAIN;
    if (relation > EQUAL && d->disk == DRBD_INCONSISTENT)
        return DRBD_HANDSHAKE_REFUSED;
    if (!d->primary)
        return DRBD_HANDSHAKE_CONNECTED;
    if (relation < EQUAL || b->device.primary)
        return DRBD_HANDSHAKE_REFUSED;
    if (!has_disk(a) &&
        (b->device.disk <= DRBD_INCONSISTENT || d->exposed_id != b->copy.ids.current))
        return DRBD_HANDSHAKE_REFUSED;
    if (relation == EQUAL && b->device.disk == DRBD_CONSISTENT && d->rotation_pending)
        return DRBD_HANDSHAKE_RETRY;
    return DRBD_HANDSHAKE_CONNECTED;
}

/* `seen` is the peer as it was before the handshake. */
static void complete(struct drbd_model_node *node, struct drbd_model_node *peer,
                     const struct drbd_model_node *seen, enum relation relation, bool cut)
{
    struct drbd_model_device *d = &node->device;
    struct drbd_model_ids *ids = &node->copy.ids;
    const struct drbd_model_ids *other = &seen->copy.ids;
    const struct drbd_model_device old = *d;
    /* Rule 34: it has missed the end of the last resynchronization. */
    if (relation == SOURCE && ids->current == other->current && !other->bitmap &&
        ids->bitmap == other->history[0] && ids->history[0] == other->history[1])
        retire_bitmap_id(ids);
    if (relation == FULL_SOURCE || relation == FULL_TARGET)
        node->copy.out_of_sync = DRBD_MODEL_ALL;
    if (relation == EQUAL)
        d->link = DRBD_CONNECTED;
    else
        d->link = relation > EQUAL ? DRBD_SYNC_SOURCE : DRBD_SYNC_TARGET;
    d->exchanging_bitmaps = true;
    d->cut = cut;
    d->peer_primary = seen->device.primary;
    d->peer_disk = seen->device.disk;
    drbd_state_changed(node, peer, &old);
}

static void end_handshake(struct drbd_model_node *node, struct drbd_model_node *peer,
                          const struct drbd_model_node *seen, enum relation relation,
                          enum drbd_model_handshake result, bool cut)
{
    if (result == DRBD_HANDSHAKE_CONNECTED) {
        complete(node, peer, seen, relation, cut);
    } else if (result == DRBD_HANDSHAKE_RETRY) {
        /* The kernel would crash. The arbiter never lets a copy rejoin with the same secret. */
        ASSERT(has_disk(node));
        drbd_state_clear_log(node);
        drbd_state_new_generation(node);
        node->device.rotation_pending = false;
    } else {
        drbd_state_disconnect(node, peer, DRBD_STANDALONE);
    }
}

enum drbd_model_handshake drbd_model_handshake(struct drbd_model_node *node,
                                               struct drbd_model_node *peer, bool both)
{
    if (node->device.link != DRBD_CONNECTING || peer->device.link != DRBD_CONNECTING)
        return DRBD_HANDSHAKE_NONE;
    drbd_state_flush(node);
    drbd_state_flush(peer);
    const struct drbd_model_node a = *node, b = *peer;
    const enum relation own = compare(&a, &b, true), other = compare(&b, &a, false);
    const enum drbd_model_handshake result = judge(&a, &b, own), peers = judge(&b, &a, other);
    const bool cut = !both || result != DRBD_HANDSHAKE_CONNECTED || peers != result;
    end_handshake(node, peer, &b, own, result, cut);
    if (both)
        end_handshake(peer, node, &a, other, peers, cut);
    return both && peers > result ? peers : result;
}

/* ---- resynchronization ---- */

static void start_side(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    const struct drbd_model_device old = node->device;
    node->device.exchanging_bitmaps = false;
    node->copy.out_of_sync |= peer->copy.out_of_sync;
    drbd_state_changed(node, peer, &old);
}

static void start(struct drbd_model_node *source, struct drbd_model_node *target)
{
    retire_bitmap_id(&source->copy.ids);
    source->copy.ids.bitmap = target->copy.ids.current = ++source->last_id;
    target->copy.ids.bitmap = 0;
    start_side(source, target);
    start_side(target, source);
}

static void finish_side(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    const struct drbd_model_device old = node->device;
    retire_bitmap_id(&node->copy.ids);
    node->device.link = DRBD_CONNECTED;
    node->device.disk = node->device.peer_disk = DRBD_UP_TO_DATE;
    drbd_state_changed(node, peer, &old);
}

static void receive_blocks(struct drbd_model_node *target, struct drbd_model_node *source)
{
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (target->copy.out_of_sync & 1U << block)
            target->copy.data[block] = target->copy.durable[block] = source->copy.data[block];
    target->copy.out_of_sync = source->copy.out_of_sync = 0;
    target->copy.ids = source->copy.ids;
}

bool drbd_model_resync(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    const struct drbd_model_device *d = &node->device;
    if (!drbd_model_is_live(node))
        return false;
    if (d->link == DRBD_SYNC_SOURCE && d->exchanging_bitmaps) {
        start(node, peer);
    } else if (d->link == DRBD_SYNC_TARGET && !d->exchanging_bitmaps) {
        receive_blocks(node, peer);
        finish_side(node, peer);
    } else if (d->link == DRBD_SYNC_SOURCE && peer->device.link == DRBD_CONNECTED) {
        finish_side(node, peer);
    } else {
        return false;
    }
    return true;
}

enum drbd_model_handshake drbd_model_settle(struct drbd_model_node *a, struct drbd_model_node *b)
{
    enum drbd_model_handshake result;
    do {
        drbd_model_notice(a);
        drbd_model_notice(b);
        result = drbd_model_handshake(a, b, true);
    } while (result == DRBD_HANDSHAKE_RETRY);
    drbd_model_notice(a);
    drbd_model_notice(b);
    while (drbd_model_resync(a, b) || drbd_model_resync(b, a)) {
    }
    drbd_model_barrier(a, b);
    drbd_model_barrier(b, a);
    return result;
}
