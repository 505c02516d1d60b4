/* The state of one device, its writes and its faults. It follows drbd_state.c and drbd_req.c. */
#include <stdio.h>
#include <string.h>

#include "drbd_model_int.h"

bool drbd_model_is_live(const struct drbd_model_node *node)
{
    return has_connection(&node->device) && !node->device.cut;
}

void drbd_state_new_generation(struct drbd_model_node *node)
{
    node->copy.ids.bitmap = node->copy.ids.current;
    node->copy.ids.current = node->device.exposed_id = ++node->last_id;
}

void drbd_state_flush(struct drbd_model_node *node)
{
    memcpy(node->copy.durable, node->copy.data, sizeof node->copy.data);
}

/* ---- writes ---- */

static bool replicates(const struct drbd_model_device *d)
{
    return has_connection(d) && (d->peer_disk == DRBD_UP_TO_DATE ||
                                 (d->link == DRBD_SYNC_SOURCE && d->peer_disk != DRBD_DISKLESS));
}

static void end_write(struct drbd_model_device *d, unsigned block, bool on_peer)
{
    const bool ok = on_peer || d->written_locally & 1U << block;
    d->write[block] = ok ? DRBD_WRITE_DONE : DRBD_WRITE_FAILED;
    d->written_locally &= (uint8_t)~(1U << block);
    d->value[block] = 0;
}

static void send_write(struct drbd_model_node *node, struct drbd_model_node *peer, unsigned block)
{
    struct drbd_model_device *d = &node->device;
    const uint8_t bit = (uint8_t)(1U << block);
    const bool remote = replicates(d);
    if (remote && d->cut)
        return;
    if (remote)
        peer->copy.data[block] = d->value[block];
    if (remote && has_disk(node)) {
        d->unflushed |= bit;
    } else if (remote) {
        peer->copy.out_of_sync |= bit;
        drbd_state_flush(peer);
    } else if (has_disk(node)) {
        node->copy.out_of_sync |= bit;
    }
    end_write(d, block, remote);
}

enum drbd_model_write drbd_model_write(struct drbd_model_node *node, struct drbd_model_node *peer,
                                       unsigned block, uint32_t value)
{
    struct drbd_model_device *d = &node->device;
    if (!d->primary || d->suspended) {
        d->write[block] = d->primary ? DRBD_WRITE_BLOCKED : DRBD_WRITE_FAILED;
        return d->write[block];
    }
    if (has_disk(node)) {
        node->copy.data[block] = node->copy.durable[block] = value;
        node->copy.activity_log |= 1U << block | DRBD_MODEL_NEARBY;
        d->written_locally |= 1U << block;
    }
    d->value[block] = value;
    d->write[block] = DRBD_WRITE_IN_FLIGHT;
    if (has_disk(node) || d->peer_disk == DRBD_UP_TO_DATE)
        send_write(node, peer, block);
    else
        end_write(d, block, false);
    return d->write[block];
}

bool drbd_model_read(const struct drbd_model_node *node, const struct drbd_model_node *peer,
                     unsigned block, uint32_t *ret_value)
{
    const bool local = node->device.disk == DRBD_UP_TO_DATE;
    const bool remote = drbd_model_is_live(node) && node->device.peer_disk == DRBD_UP_TO_DATE;
    if (!node->device.primary || (!local && !remote))
        return false;
    *ret_value = (local ? node : peer)->copy.data[block];
    return true;
}

/* The activity log may drop a block from here on, so the model does. */
void drbd_model_barrier(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (!drbd_model_is_live(node) || !node->device.unflushed)
        return;
    if (has_disk(peer))
        drbd_state_flush(peer);
    if (has_disk(node))
        node->copy.activity_log &= (uint8_t)~node->device.unflushed;
    node->device.unflushed = 0;
}

void drbd_state_clear_log(struct drbd_model_node *node)
{
    struct drbd_model_device *d = &node->device;
    if (has_disk(node))
        node->copy.out_of_sync |= d->unflushed | d->written_locally;
    d->unflushed = 0;
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (d->write[block] == DRBD_WRITE_IN_FLIGHT)
            end_write(d, block, false);
}

/* ---- changes of the state ---- */

static uint8_t clamp(uint8_t disk, enum drbd_disk min, enum drbd_disk max)
{
    if (disk < min)
        return min;
    return disk > max ? max : disk;
}

static uint8_t once_connected(uint8_t disk)
{
    return disk == DRBD_CONSISTENT || disk == DRBD_OUTDATED ? DRBD_UP_TO_DATE : disk;
}

static bool has_unfenced_peer(const struct drbd_model_device *d)
{
    return d->primary && !has_connection(d) && d->peer_disk > DRBD_OUTDATED;
}

static bool has_no_data(const struct drbd_model_device *d)
{
    return d->primary && d->disk != DRBD_UP_TO_DATE && d->peer_disk != DRBD_UP_TO_DATE;
}

static void sanitize(struct drbd_model_device *d, const struct drbd_model_device *old)
{
    if (!has_connection(d)) {
        d->peer_primary = d->cut = false;
        if (d->peer_disk != DRBD_INCONSISTENT && d->peer_disk != DRBD_OUTDATED)
            d->peer_disk = DRBD_UNKNOWN;
    } else {
        if (d->disk == DRBD_DISKLESS || d->peer_disk == DRBD_DISKLESS)
            d->link = DRBD_CONNECTED;
        /* Also beside a peer that has no disk to compare. */
        d->disk = once_connected(d->disk);
        d->peer_disk = once_connected(d->peer_disk);
    }
    d->exchanging_bitmaps &= d->link > DRBD_CONNECTED;
    if (d->link == DRBD_SYNC_SOURCE) {
        d->disk = DRBD_UP_TO_DATE;
        d->peer_disk = clamp(d->peer_disk, DRBD_INCONSISTENT,
                             d->exchanging_bitmaps ? DRBD_CONSISTENT : DRBD_INCONSISTENT);
    } else if (d->link == DRBD_SYNC_TARGET) {
        d->peer_disk = DRBD_UP_TO_DATE;
        d->disk = clamp(d->disk, DRBD_INCONSISTENT,
                        d->exchanging_bitmaps ? DRBD_OUTDATED : DRBD_INCONSISTENT);
    }
    if (d->fencing && d->disk != DRBD_DISKLESS && has_unfenced_peer(d) && !has_unfenced_peer(old))
        d->suspended = true;
    if (has_no_data(d) && !has_no_data(old))
        d->suspended = true;
}

static void write_flags(struct drbd_model_node *node)
{
    const struct drbd_model_device *d = &node->device;
    struct drbd_model_copy *c = &node->copy;
    c->was_primary = d->primary || (d->peer_disk == DRBD_DISKLESS && d->peer_primary);
    c->consistent = d->disk > DRBD_INCONSISTENT;
    c->was_up_to_date = d->disk > DRBD_OUTDATED;
    if (d->disk == DRBD_UP_TO_DATE && d->peer_disk == DRBD_UP_TO_DATE)
        c->crashed_primary = false;
}

static bool reaches_data(uint8_t peer_disk)
{
    return peer_disk == DRBD_INCONSISTENT || peer_disk >= DRBD_CONSISTENT;
}

static bool has_lost_peer_data(uint8_t before, uint8_t now)
{
    if (before == DRBD_UNKNOWN)
        return now == DRBD_DISKLESS || now == DRBD_OUTDATED;
    return reaches_data(before) && !reaches_data(now);
}

static void thaw(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    struct drbd_model_device *d = &node->device;
    d->suspended = d->rotation_pending = false;
    d->unflushed = 0;
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (d->write[block] == DRBD_WRITE_IN_FLIGHT)
            send_write(node, peer, block);
}

void drbd_state_changed(struct drbd_model_node *node, struct drbd_model_node *peer,
                        const struct drbd_model_device *old)
{
    struct drbd_model_device *d = &node->device;
    sanitize(d, old);
    if (d->suspended && has_connection(d) && !has_connection(old))
        thaw(node, peer);
    if (!has_disk(node))
        return;
    write_flags(node);
    if (d->disk >= DRBD_CONSISTENT && old->disk < DRBD_CONSISTENT)
        d->exposed_id = node->copy.ids.current;
    if (!has_lost_peer_data(old->peer_disk, d->peer_disk) || !(d->primary || d->peer_primary) ||
        node->copy.ids.bitmap || d->disk != DRBD_UP_TO_DATE)
        return;
    if (d->suspended) {
        d->rotation_pending = true;
        return;
    }
    drbd_state_new_generation(node);
    if (drbd_model_is_live(node) && !has_disk(peer))
        peer->device.exposed_id = node->copy.ids.current;
}

void drbd_state_send(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (!drbd_model_is_live(node))
        return;
    const struct drbd_model_device old = peer->device;
    peer->device.peer_primary = node->device.primary;
    peer->device.peer_disk = node->device.disk;
    drbd_state_changed(peer, node, &old);
}

void drbd_model_cut(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (drbd_model_is_live(node))
        node->device.cut = peer->device.cut = true;
}

void drbd_state_disconnect(struct drbd_model_node *node, struct drbd_model_node *peer,
                           enum drbd_link link)
{
    struct drbd_model_device *d = &node->device;
    if (d->link <= DRBD_STANDALONE)
        return;
    drbd_model_cut(node, peer);
    const struct drbd_model_device old = *d;
    d->link = link;
    if (link == DRBD_STANDALONE)
        d->secret = 0;
    drbd_state_changed(node, peer, &old);
    if (!d->suspended)
        drbd_state_clear_log(node);
}

bool drbd_model_notice(struct drbd_model_node *node)
{
    if (!node->device.cut)
        return false;
    drbd_state_disconnect(node, NULL, DRBD_CONNECTING);
    return true;
}

void drbd_state_detach(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (!has_disk(node))
        return;
    const struct drbd_model_device old = node->device;
    node->device.disk = DRBD_DISKLESS;
    drbd_state_changed(node, peer, &old);
    drbd_state_send(node, peer);
}

/* ---- faults ---- */

/* A write that the disk has not flushed fails there, so the peer marks it as out of sync. */
void drbd_model_disk_error(struct drbd_model_node *node, struct drbd_model_node *peer)
{
    if (!has_disk(node))
        return;
    if (drbd_model_is_live(node)) {
        drbd_model_barrier(node, peer);
        if (has_disk(peer))
            peer->copy.out_of_sync |= peer->device.unflushed;
    }
    drbd_state_detach(node, peer);
}

void drbd_model_power_cut(struct drbd_model_node *node, struct drbd_model_node *peer,
                          bool loses_unflushed)
{
    drbd_model_cut(node, peer);
    if (loses_unflushed)
        memcpy(node->copy.data, node->copy.durable, sizeof node->copy.data);
    drbd_state_flush(node);
    node->device = (struct drbd_model_device){0};
}

/* ---- observation ---- */

static bool is_shown_unconfigured(const struct drbd_model_device *d)
{
    return d->link == DRBD_STANDALONE && d->disk == DRBD_DISKLESS && !d->primary;
}

static int64_t out_of_sync_bytes(const struct drbd_model_node *node)
{
    const unsigned blocks = has_disk(node) ? node->copy.out_of_sync : 0;
    if (blocks & DRBD_MODEL_REST)
        return (int64_t)node->copy.size_mib << 20;
    return (int64_t)__builtin_popcount(blocks) * 4096;
}

struct drbd_status drbd_model_status(const struct drbd_model_node *node)
{
    const struct drbd_model_device *d = &node->device;
    if (is_shown_unconfigured(d))
        return (struct drbd_status){.link = DRBD_STANDALONE, .peer_disk = DRBD_UNKNOWN};
    return (struct drbd_status){.link = d->link,
                                .disk = d->disk,
                                .peer_disk = d->peer_disk,
                                .primary = d->primary,
                                .peer_primary = d->peer_primary,
                                .suspended = d->suspended,
                                .out_of_sync_bytes = out_of_sync_bytes(node)};
}

uint64_t drbd_model_generation(const struct drbd_model_node *node)
{
    const struct drbd_status status = drbd_model_status(node);
    const struct drbd_model_ids *ids = &node->copy.ids;
    if (!drbd_is_in_sync(&status) || ids->bitmap)
        return 0;
    return (uint64_t)ids->current << 32 | ids->history[0];
}

void drbd_model_proc(const struct drbd_model_node *node, unsigned minor,
                     char ret_text[DRBD_MODEL_PROC_BYTES])
{
    static const char *const links[][2] = {
        [DRBD_STANDALONE] = {"StandAlone"},
        [DRBD_CONNECTING] = {"WFConnection"},
        [DRBD_CONNECTED] = {"Connected"},
        [DRBD_SYNC_SOURCE] = {"SyncSource", "WFBitMapS"},
        [DRBD_SYNC_TARGET] = {"SyncTarget", "WFBitMapT"},
    };
    static const char *const disks[] = {
        [DRBD_DISKLESS] = "Diskless",     [DRBD_INCONSISTENT] = "Inconsistent",
        [DRBD_OUTDATED] = "Outdated",     [DRBD_UNKNOWN] = "DUnknown",
        [DRBD_CONSISTENT] = "Consistent", [DRBD_UP_TO_DATE] = "UpToDate",
    };
    static const char *const roles[] = {"Secondary", "Primary"};
    const struct drbd_model_device *d = &node->device;
    if (d->link == DRBD_UNCONFIGURED)
        ret_text[0] = '\0';
    else if (is_shown_unconfigured(d))
        snprintf(ret_text, DRBD_MODEL_PROC_BYTES, "%2u: cs:Unconfigured\n", minor);
    else
        snprintf(ret_text, DRBD_MODEL_PROC_BYTES,
                 "%2u: cs:%s ro:%s/%s ds:%s/%s %c %c-----\n"
                 "    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:%lld\n",
                 minor, links[d->link][d->exchanging_bitmaps], roles[d->primary],
                 has_connection(d) ? roles[d->peer_primary] : "Unknown", disks[d->disk],
                 disks[d->peer_disk], d->link == DRBD_STANDALONE ? ' ' : 'C',
                 d->suspended ? 's' : 'r', (long long)(out_of_sync_bytes(node) / 1024));
}
