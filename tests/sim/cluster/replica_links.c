/* When the devices of replicas.h connect, resynchronize, and notice that a connection is dead. */
#include "tests/sim/cluster/replicas_int.h"

enum { MIN_DETECTION_MS = 3000, RESYNC_BYTES_PER_MS = 32 << 10 };
enum { MAX_CONNECT_MS = 3 * REPLICA_CONNECT_DELAY_MS }; /* attempts that cross are repeated */

int64_t replica_draw_ns(int64_t min_ms, int64_t max_ms)
{
    return min_ms * MS + (int64_t)prng_below(&sim.entropy, (uint64_t)((max_ms - min_ms) * MS));
}

/* Sets the time first, if need be. */
static bool is_due(int64_t *due_ns, int64_t min_ms, int64_t max_ms)
{
    if (!*due_ns)
        *due_ns = sim.now_ns + replica_draw_ns(min_ms, max_ms);
    return sim.now_ns >= *due_ns;
}

static bool reach_each_other(const struct replica_copy *a, const struct replica_copy *b)
{
    return world_reaches(a->machine, b->machine) && world_reaches(b->machine, a->machine);
}

static void trace(const struct replica_copy *c, const char *event)
{
    char text[DRBD_MODEL_PROC_BYTES];
    drbd_model_proc(&c->model, c->port, text);
    sim_trace("node%d: drbd %s: %.*s", c->machine + 1, event, (int)strcspn(text, "\n"), text);
}

/* A peer that can be reached resets the connection. */
static void notice(struct replica_copy *c)
{
    if (is_due(&c->notice_ns, MIN_DETECTION_MS, REPLICA_DETECTION_MS - 100) ||
        reach_each_other(c, c->peer)) {
        drbd_model_notice(&c->model);
        trace(c, "loses the connection");
    }
}

static struct replica_copy *find_listener(const struct replica_copy *c)
{
    EACH_COPY(other)
    if (other->machine != c->machine && other->model.device.link == DRBD_CONNECTING &&
        other->port == c->port && net_addr_same_ip(&other->address, &c->peer_address) &&
        net_addr_same_ip(&other->peer_address, &c->address) && reach_each_other(c, other))
        return other;
    return NULL;
}

/* The limit of DRBD: the primary's disk has failed just before the handshake. */
static bool is_taken_as_current(const struct replica_copy *c, const struct replica_copy *primary)
{
    return c->model.device.link == DRBD_CONNECTED && c->model.device.disk == DRBD_UP_TO_DATE &&
           primary->model.device.disk == DRBD_DISKLESS;
}

static void try_to_connect(struct replica_copy *c)
{
    struct replica_copy *other = find_listener(c);
    if (!other)
        c->connect_ns = 0;
    if (!other || !is_due(&c->connect_ns, REPLICA_CONNECT_DELAY_MS, MAX_CONNECT_MS))
        return;
    c->connect_ns = other->connect_ns = 0;
    c->peer = other;
    other->peer = c;
    const enum drbd_model_handshake result = drbd_model_handshake(&c->model, &other->model, true);
    if (result == DRBD_HANDSHAKE_REFUSED &&
        (is_taken_as_current(c, other) || is_taken_as_current(other, c)))
        c->volume->has_lost_copy = true;
    trace(c, sim_text("has the handshake %d with node%d", result, other->machine + 1));
}

static void resynchronize(struct replica_copy *c)
{
    const struct drbd_model_device *d = &c->model.device;
    const bool receives = d->link == DRBD_SYNC_TARGET && !d->exchanging_bitmaps;
    const bool is_full = c->model.copy.out_of_sync & DRBD_MODEL_REST;
    const int64_t ms =
        receives ? drbd_model_status(&c->model).out_of_sync_bytes / RESYNC_BYTES_PER_MS : 0;
    if ((d->link == DRBD_SYNC_TARGET && !receives) || !is_due(&c->resync_ns, ms, ms + 500))
        return;
    c->resync_ns = 0;
    if (!drbd_model_resync(&c->model, copy_peer(c)))
        return;
    c->volume->full_syncs += receives && is_full;
    c->discarded &= !receives;
    if (receives && is_full)
        c->volume->promotable = 0;
    trace(c, "resynchronizes");
}

void replica_link_advance(struct replica_copy *c)
{
    const struct drbd_model_device *d = &c->model.device;
    if (drbd_model_is_live(&c->model) && !reach_each_other(c, c->peer))
        drbd_model_cut(&c->model, copy_peer(c));
    if (!world_reaches(c->machine, c->machine))
        return;
    if (!d->cut)
        c->notice_ns = 0;
    if (d->cut || d->link <= DRBD_CONNECTED)
        c->resync_ns = 0;

    if (d->cut)
        notice(c);
    else if (d->link == DRBD_CONNECTING)
        try_to_connect(c);
    else if (d->link > DRBD_CONNECTED)
        resynchronize(c);
    drbd_model_barrier(&c->model, copy_peer(c));
}
