/* Everything that can go wrong, drawn from the seed. */
#include "sim.h"

#include <string.h>

#include "../partition.h"
#include "controlplane/store/disk/journal_int.h"

/* ---- faults ---- */

void cut_all(struct cluster *s, bool cut)
{
    for (int i = 0; i < s->node_count; i++)
        for (int k = 0; k < s->node_count; k++)
            net_cut(s, i, k, cut);
}

static void partition(struct cluster *s)
{
    struct partition p;
    partition_draw(&p, &sim.choices, s->node_count);
    sim_trace("partition of kind %d, sides %x", (int)p.kind, p.sides);
    for (int i = 0; i < p.nodes; i++)
        for (int k = 0; k < p.nodes; k++)
            net_cut(s, i, k, partition_cuts(&p, i, k));
}

bool all_well(struct cluster *s)
{
    struct node *leader = leader_of(s);
    if (!leader || (int)store_members(leader->store)->count != s->node_count)
        return false;
    for (int i = 0; i < s->node_count; i++) {
        const struct raft_member *m = raft_members_find(store_members(leader->store), s->nodes[i].id);
        if (!s->nodes[i].store || s->nodes[i].fresh || !m || m->learner ||
            store_damaged(s->nodes[i].store))
            return false;
    }
    return true;
}

bool all_settled(struct cluster *s)
{
    if (s->node_count < 3 || s->changing || !all_well(s))
        return false;
    for (int i = 0; i < s->node_count; i++)
        if ((int)store_members(s->nodes[i].store)->count != s->node_count)
            return false;
    return true;
}

int suspects(const struct cluster *s)
{
    int count = 0;
    for (int i = 0; i < s->node_count; i++)
        count += s->nodes[i].suspect;
    return count;
}

/* A disk may go when all others have what it had and nobody's log holds another membership: one that
 * does not yet count might need just this disk to count, and nothing could ever be decided again. */
static bool may_lose_one(struct cluster *s)
{
    return suspects(s) == 0 && all_settled(s);
}

/* A disk may be damaged while a majority's are sound and each of them knows that it has peers. */
static bool may_damage(struct cluster *s, const struct node *n)
{
    return s->settled && n->store && !n->suspect && n->store->others_saved &&
           suspects(s) + 1 <= (s->node_count - 1) / 2;
}

enum { SECTOR = 512 };

static size_t size_of(struct node *n, size_t file)
{
    size_t size;
    sim_disk_file_bytes(n->disk, file, &size);
    return size;
}

/* The last record of the last log file: what is damaged there looks like what was never finished,
 * unless its mark follows and stays. No log can tell the two apart, so nothing of it changes here. */
static bool is_unmarked_end(struct node *n, size_t file, size_t at, size_t count)
{
    const char *name = sim_disk_file_name(n->disk, file);
    struct frame_head h;
    size_t size, last = SEGMENT_DATA_AT, i = last;
    bool marked = false;
    if (strncmp(name, "log-", 4) != 0)
        return false;
    for (size_t k = 0; k < sim_disk_file_count(n->disk); k++)
        if (strncmp(sim_disk_file_name(n->disk, k), "log-", 4) == 0 &&
            strcmp(sim_disk_file_name(n->disk, k), name) > 0)
            return false;
    const char *p = sim_disk_file_bytes(n->disk, file, &size);
    while (i + FRAME_HEAD <= size && frame_head_decode(p + i, n->id, &h) && h.offset == i) {
        marked = h.payload_size == 0;
        last = marked ? last : i;
        i += frame_align(FRAME_HEAD + h.payload_size);
    }
    return at + count > last && at < i && !(marked && count == 1);
}

/* A bit changed; or a sector is what it was before its last write, or what belongs to another place:
 * writes that were lost, or went astray. */
static void damage(struct cluster *s, struct node *n, size_t file, size_t at)
{
    size_t size, from, count = at + SECTOR <= size_of(n, file) ? SECTOR : 1;
    char *bytes = sim_disk_file_bytes(n->disk, file, &size);
    uint64_t kind = count == SECTOR ? sim_below(4) : 3;
    at = kind < 2 ? at / SECTOR * SECTOR : at;
    count = kind < 2 ? SECTOR : 1;
    from = sim_below(size / SECTOR) * SECTOR;
    if (is_unmarked_end(n, file, at, count))
        return;
    if (kind == 0)
        memset(bytes + at, 0, count);
    else if (kind == 1)
        memmove(bytes + at, bytes + from, count);
    else
        bytes[at] ^= (char)(1 << sim_below(8));
    n->flipped = n->suspect = true;
    s->flipped++;
    sim_trace("node %d: %s of %s at %zu of %zu changed", n->number, kind < 2 ? "a sector" : "a bit",
          sim_disk_file_name(n->disk, file), at, size);
}

/* A disk changes while its machine is off. What was promised (term, vote) stands twice; the rest comes
 * back from the others. */
static void flip(struct cluster *s, struct node *n)
{
    node_down(n, true);
    size_t count = sim_disk_file_count(n->disk), file = (size_t)sim_below(count);
    bool hard = sim_chance(4); /* most is promised there, in the fewest bytes */
    for (size_t i = 0; hard && i < count; i++)
        if (strcmp(sim_disk_file_name(n->disk, i), "hard") == 0)
            file = i;
    size_t size = size_of(n, file);
    size_t from = !hard && size > SEGMENT_DATA_AT && sim_chance(2) ? SEGMENT_DATA_AT : 0;
    if (size)
        damage(s, n, file, from + (size_t)sim_below(sim_chance(2) || size < from + 72 ? size - from : 72));
}

void fault(struct cluster *s)
{
    struct node *n = &s->nodes[sim_below((uint64_t)s->node_count)];
    s->fault_due_ns = sim.now_ns + (int64_t)sim_below((1500 * MS) >> s->storm);
    switch (sim_below(19)) {
    case 0:
    case 1:
        node_down(n, true);
        break;
    case 2:
        node_down(n, false);
        break;
    case 3:
    case 12:
        sim_disk_die_at(n->disk, 1 + sim_below(20));
        break;
    case 13: /* whoever leads */
        if (leader_of(s))
            node_down(leader_of(s), sim_chance(2));
        break;
    case 4:
        sim_disk_fail_sync(n->disk, 1 + sim_below(40));
        break;
    case 5:
        sim_disk_fail_write(n->disk, 1 + sim_below(40));
        break;
    case 6:
        n->paused_to_ns = sim.now_ns + (int64_t)sim_below(6 * SECOND);
        sim_trace("node %d: paused", n->number);
        break;
    case 7:
        n->slow_ns = n->slow_ns ? 0 : (int64_t)sim_below(200 * MS);
        break;
    case 17:
        node_stall(n, (int64_t)sim_below(6 * SECOND));
        break;
    case 18:
        sim_disk_latency(n->disk, &sim.now_ns, sim_chance(2) ? 0 : SECOND >> sim_below(8));
        break;
    case 8:
        s->lossy = !s->lossy;
        if (s->streams)
            streams_lossy(s->streams, s->lossy);
        break;
    case 9:
        cut_all(s, false);
        break;
    case 10:
        partition(s);
        break;
    case 14: /* almost full, or room again */
        n->full = !n->full;
        sim_disk_capacity(n->disk, n->full ? sim_disk_used(n->disk) + 1 + sim_below(64 * 1024) : 0);
        sim_trace("node %d: disk %s", n->number, n->full ? "almost full" : "has room again");
        break;
    case 11:
    case 15:
        while (may_damage(s, n)) {
            flip(s, n);
            n = &s->nodes[sim_below((uint64_t)s->node_count)];
        }
        break;
    default:
        if (may_lose_one(s))
            node_wipe(n);
    }
}

void heal(struct cluster *s)
{
    sim_trace("no faults from here on");
    s->faults = s->lossy = false;
    cut_all(s, false);
    if (s->streams)
        streams_lossy(s->streams, false);
    for (int i = 0; i < s->node_count; i++) {
        struct node *n = &s->nodes[i];
        n->paused_to_ns = n->stalled_to_ns = n->slow_ns = 0;
        sim_disk_latency(n->disk, &sim.now_ns, 0);
        n->full = false;
        sim_disk_capacity(n->disk, 0);
        sim_disk_fail_sync(n->disk, 0);
        sim_disk_fail_write(n->disk, 0);
        sim_disk_die_at(n->disk, 0);
    }
}
