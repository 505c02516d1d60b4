/* One representation for all states that behave alike, so that the search ends. */
#include <string.h>

#include "world.h"

_Static_assert(sizeof(struct world) % 8 == 0 && sizeof(struct record) % 8 == 0, "hashed by words");

uint64_t hash_bytes(const void *bytes, size_t size)
{
    uint64_t hash = 0;
    for (size_t at = 0; at < size; at += 8) {
        uint64_t word;
        memcpy(&word, (const char *)bytes + at, 8);
        const __uint128_t product =
            (__uint128_t)(word ^ (at + 1) * 0x9e3779b97f4a7c15) * 0xd6e8feb86659fd93;
        const uint64_t mixed = (uint64_t)product ^ (uint64_t)(product >> 64);
        hash += (mixed ^ mixed >> 29) * 0xbf58476d1ce4e5b9;
    }
    return hash ^ hash >> 32;
}

/* IDs are numbered in the order in which they are found. Epochs keep their order, and their
 * distances up to MAX_GAP. */
enum { MAX_GAP = 2, MAX_EPOCHS = 64 };

struct names {
    uint8_t of[256], last;
};

struct renaming {
    struct names ids, generations;
    uint8_t *epochs[MAX_EPOCHS];
    unsigned epoch_count;
};

static uint8_t name_of(struct names *names, uint32_t id)
{
    if (id && !names->of[id])
        names->of[id] = ++names->last;
    return names->of[id];
}

static void rename_epoch(struct renaming *m, uint8_t *epoch, uint8_t *id)
{
    if (*epoch)
        m->epochs[m->epoch_count++] = epoch;
    if (id)
        *id = name_of(&m->ids, *id);
}

static void rename_generation(struct renaming *m, uint8_t generation[2])
{
    generation[0] = name_of(&m->generations, generation[0]);
    generation[1] = name_of(&m->generations, generation[1]);
}

static void rename_record(struct renaming *m, struct record *r)
{
    if (!r->members)
        return;
    if (r->promote_epoch < r->epoch) {
        r->promote = NOBODY;
        r->promote_epoch = 0;
    }
    rename_epoch(m, &r->epoch, &r->id);
    rename_epoch(m, &r->rebuild_epoch, NULL);
    rename_epoch(m, &r->promote_epoch, NULL);
    for (struct report *report = r->reports; report < r->reports + NODES; report++) {
        rename_epoch(m, &report->epoch, &report->id);
        rename_generation(m, report->generation);
    }
}

static void rename_node(struct renaming *m, struct node *node, union stored *stored)
{
    struct drbd_model_ids *ids = &node->drbd.copy.ids;
    struct drbd_model_device *d = &node->drbd.device;
    rename_epoch(m, &stored->epoch, &stored->id);
    rename_epoch(m, &node->step.stored.epoch, &node->step.stored.id);
    rename_epoch(m, &node->old_observation.stored.epoch, &node->old_observation.stored.id);
    d->secret = name_of(&m->ids, d->secret);
    ids->current = name_of(&m->generations, ids->current);
    ids->bitmap = name_of(&m->generations, ids->bitmap);
    ids->history[0] = name_of(&m->generations, ids->history[0]);
    ids->history[1] = name_of(&m->generations, ids->history[1]);
    d->exposed_id = name_of(&m->generations, d->exposed_id);
    rename_generation(m, node->old_observation.generation);
    rename_record(m, &node->old_record);
}

static void close_gaps(struct renaming *m)
{
    uint64_t used = 0;
    uint8_t renamed[64], last = 0, last_renamed = 0;
    for (unsigned i = 0; i < m->epoch_count; i++)
        used |= 1ULL << *m->epochs[i];
    for (; used; used &= used - 1) {
        const uint8_t epoch = (uint8_t)__builtin_ctzll(used);
        last_renamed += epoch - last > MAX_GAP ? MAX_GAP : epoch - last;
        renamed[epoch] = last_renamed;
        last = epoch;
    }
    for (unsigned i = 0; i < m->epoch_count; i++)
        *m->epochs[i] = renamed[*m->epochs[i]];
}

static void simplify_node(struct world *w, unsigned n)
{
    struct node *node = &w->nodes[n];
    struct drbd_model_device *d = &node->drbd.device;
    const union stored stored = {.state = node->drbd.copy.state};
    node->drbd.last_id = NEW_GENERATION_IDS + 10 * n;
    node->drbd.copy.activity_log &= (uint8_t)~DRBD_MODEL_NEARBY;
    for (unsigned block = 0; block < DRBD_MODEL_BLOCKS; block++)
        if (d->write[block] != DRBD_WRITE_IN_FLIGHT)
            d->write[block] = DRBD_WRITE_NONE;
    if (d->link <= DRBD_STANDALONE)
        node->peer = 0;
    if (d->disk != DRBD_DISKLESS)
        d->exposed_id = node->drbd.copy.ids.current;
    if (!d->primary && stored.id == w->record.id)
        node->overruled = false;
}

/* Whether the pod's write is on all copies or on none, and nothing remembers it. */
static bool is_write_settled(const struct world *w)
{
    const uint32_t value = w->writes[POD_BLOCK] == ACKNOWLEDGED ||
                           w->nodes[other_of(w->record.members, NOBODY)].drbd.copy.data[POD_BLOCK];
    if (w->writes[POD_BLOCK] <= IN_FLIGHT || w->writes[FORMAT_BLOCK] != ACKNOWLEDGED)
        return false;
    for (const struct node *node = w->nodes; node < w->nodes + NODES; node++) {
        const struct drbd_model_copy *c = &node->drbd.copy;
        const struct drbd_model_device *d = &node->drbd.device;
        if (d->write[POD_BLOCK] || (d->unflushed | c->out_of_sync) & 1U << POD_BLOCK)
            return false;
        if (c->exists && (c->data[POD_BLOCK] != value || c->durable[POD_BLOCK] != value ||
                          !c->durable[FORMAT_BLOCK]))
            return false;
    }
    return true;
}

static void simplify(struct world *w)
{
    for (unsigned n = 0; n < NODES; n++)
        simplify_node(w, n);
    if (is_write_settled(w)) {
        w->writes[POD_BLOCK] = UNWRITTEN;
        for (struct node *node = w->nodes; node < w->nodes + NODES; node++) {
            node->drbd.copy.data[POD_BLOCK] = node->drbd.copy.durable[POD_BLOCK] = 0;
            node->drbd.copy.activity_log &= (uint8_t)~(1U << POD_BLOCK);
        }
    }
    if (w->writes[POD_BLOCK] != IN_FLIGHT)
        w->writer = 0;
    if (!world_is_healthy(w))
        return;
    w->fault = NO_MOVE;
    /* A former member, or a restore, could bring back what the owner has overruled. */
    if (!w->snapshot.members && !w->nodes[other_of(~w->record.members, NOBODY)].drbd.copy.exists)
        w->lost_copy = w->forced = false;
}

void world_canonicalize(struct world *w)
{
    struct renaming m = {.generations = {.of = {0, DRBD_MODEL_JUST_CREATED, DRBD_MODEL_INITIAL_ID},
                                         .last = DRBD_MODEL_INITIAL_ID}};
    union stored stored[NODES];
    simplify(w);
    for (unsigned n = 0; n < NODES; n++) {
        stored[n].state = w->nodes[n].drbd.copy.state;
        rename_node(&m, &w->nodes[n], &stored[n]);
    }
    rename_record(&m, &w->record);
    rename_record(&m, &w->late_write);
    rename_record(&m, &w->snapshot);
    close_gaps(&m);
    for (unsigned n = 0; n < NODES; n++)
        w->nodes[n].drbd.copy.state = stored[n].state;
}
