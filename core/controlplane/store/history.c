/* An array of events. Dropped ones leave gaps, which are closed when it is full. See history.h. */
#include "controlplane/store/history.h"

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "controlplane/store/value.h"

enum {
    PARTITIONS_MAX = 16 * 1024,
    ENTRY_COST = 256,
    ETCD_AREA = 'E', /* its clients compact it themselves, and expect older revisions until then */
    BURST_SHARE = 8, /* of the quota */
    TRIM_SHARE = 256, /* of max_bytes goes at once, so that the largest partition is seldom searched for */
};

void history_init(struct history *h, const struct store_options *o, int64_t compacted)
{
    const uint64_t burst = o->quota_bytes / BURST_SHARE;
    *h = (struct history){.max_events = o->history_revisions,
                          .max_bytes = o->history_bytes,
                          .burst_bytes = burst < HISTORY_BURST_MAX_BYTES ? burst : HISTORY_BURST_MAX_BYTES,
                          .age_ms = o->history_age_ms,
                          .unsorted = {.compacted = compacted, .name = STR("")},
                          .compacted = compacted};
}

/* The new value is either in the tree or the previous one of a later event. */
static uint64_t cost(const struct store_event *e)
{
    return ENTRY_COST + store_value_cost(e->previous);
}

static uint64_t large_cost(const struct store_event *e)
{
    return cost(e) > HISTORY_LARGE_BYTES ? cost(e) : 0;
}

static void release(struct store_event *e)
{
    store_value_unref(e->value);
    store_value_unref(e->previous);
    e->value = e->previous = NULL;
}

void history_done(struct history *h)
{
    for (size_t i = h->begin; i < h->end + h->staged; i++)
        release(&h->entries[i].event);
    mem_free(h->entries);
    map_done(&h->partitions, mem_free);
    *h = (struct history){0};
}

static void close_gaps(struct history *h)
{
    size_t to = 0;
    for (size_t from = h->begin; from < h->end + h->staged; from++) {
        struct history_partition *p = h->entries[from].partition;
        if (!p && from < h->end)
            continue;
        if (p && p->oldest == from)
            p->oldest = p->newest = to;
        else if (p)
            p->newest = h->entries[p->newest].later = to;
        h->entries[to++] = h->entries[from];
    }
    h->begin = 0;
    h->end = to - h->staged;
}

static int resize(struct history *h, uint64_t more)
{
    close_gaps(h);
    const size_t capacity = (h->end + h->staged + more) * 5 / 4 + 64;
    struct history_entry *entries = mem_realloc(h->entries, capacity * sizeof *entries);
    if (!entries)
        return -E_NOMEM;
    h->entries = entries;
    h->capacity = capacity;
    return 0;
}

int history_reserve(struct history *h, uint64_t more)
{
    return h->end + h->staged + more <= h->capacity ? 0 : resize(h, more);
}

void history_stage(struct history *h, struct store_event e)
{
    ASSERT(h->end + h->staged < h->capacity);
    e.sequence = h->next + h->staged;
    h->entries[h->end + h->staged++] = (struct history_entry){.event = e};
}

void history_unstage(struct history *h)
{
    while (h->staged > 0)
        release(&h->entries[h->end + --h->staged].event);
}

static struct history_partition *partition_for(struct history *h, struct str key)
{
    const struct str name = store_key_resource(key);
    struct history_partition *p = map_get(&h->partitions, name);
    if (p)
        return p;
    p = name.n && h->partitions.count < PARTITIONS_MAX ? mem_zalloc(sizeof *p + name.n) : NULL;
    if (!p || map_set(&h->partitions, name, p, NULL) < 0) {
        mem_free(p);
        return &h->unsorted;
    }
    p->name = str_make(memcpy(p + 1, name.p, name.n), name.n);
    p->next = h->unsorted.next;
    h->unsorted.next = p;
    return p;
}

void history_publish(struct history *h)
{
    for (; h->staged > 0; h->staged--, h->next++, h->count++) {
        struct history_entry *e = &h->entries[h->end];
        struct history_partition *p = e->partition = partition_for(h, store_event_key(&e->event));
        if (p->bytes)
            h->entries[p->newest].later = h->end;
        else
            p->oldest = h->end;
        p->newest = h->end++;
        p->bytes += cost(&e->event);
        h->bytes += cost(&e->event);
        h->large_bytes += large_cost(&e->event);
    }
}

bool history_age_mark(struct history_age *a, int64_t age_ms, uint64_t next, int64_t now_ms)
{
    if (now_ms - a->marks[(a->mark + HISTORY_MARKS - 1) % HISTORY_MARKS].at_ms < age_ms / HISTORY_MARKS)
        return false;
    for (unsigned i = 0; i < HISTORY_MARKS; i++)
        if (now_ms - a->marks[i].at_ms >= age_ms && a->marks[i].next > a->reached)
            a->reached = a->marks[i].next;
    a->marks[a->mark] = (struct history_mark){now_ms, next};
    a->mark = (a->mark + 1) % HISTORY_MARKS;
    return true;
}

static bool drop_oldest(struct history *h, struct history_partition *p, uint64_t pinned)
{
    struct history_entry *e = &h->entries[p->oldest];
    const int64_t revision = e->event.revision;
    /* The newest revision stays: who made it may ask. */
    if (e->event.sequence >= pinned || revision == h->entries[h->end - 1].event.revision)
        return false;
    p->compacted = revision;
    if (p->compacted > h->compacted)
        h->compacted = p->compacted;
    p->oldest = e->later;
    p->bytes -= cost(&e->event);
    h->bytes -= cost(&e->event);
    h->large_bytes -= large_cost(&e->event);
    h->count--;
    release(&e->event);
    e->partition = NULL;
    while (!h->entries[h->begin].partition)
        h->begin++;
    return true;
}

static struct history_partition *largest(struct history *h)
{
    struct history_partition *found = &h->unsorted;
    for (struct history_partition *p = found->next; p; p = p->next)
        if (p->bytes > found->bytes)
            found = p;
    return found;
}

static bool oldest_is_due(const struct history *h)
{
    if (!h->age_ms)
        return h->count > h->max_events;
    return (h->count > h->max_events || h->bytes > h->max_bytes) && h->entries[h->begin].event.sequence < h->old.reached;
}

static void drop_by_age(struct history *h, uint64_t pinned)
{
    for (struct history_partition *p = h->unsorted.next; p; p = p->next)
        while (p->bytes && p->name.p[0] != ETCD_AREA) {
            const struct history_age *age = p->bytes > HISTORY_QUIET_BYTES ? &h->old : &h->expired;
            if (h->entries[p->oldest].event.sequence >= age->reached || !drop_oldest(h, p, pinned))
                break;
        }
    if (!h->staged && h->capacity > 2 * h->count + 128)
        (void)resize(h, 0); /* or else it stays larger */
}

void history_trim(struct history *h, uint64_t pinned, int64_t now_ms)
{
    if (h->age_ms && history_age_mark(&h->old, h->age_ms, h->next, now_ms)) {
        history_age_mark(&h->expired, HISTORY_QUIET_AGES * h->age_ms, h->next, now_ms);
        drop_by_age(h, pinned);
    }
    while (oldest_is_due(h)) {
        const struct history_entry *e = &h->entries[h->begin];
        if (!drop_oldest(h, e->partition, pinned))
            return;
        h->aged = e->event.revision;
    }
    while (h->bytes > h->max_bytes + (h->large_bytes < h->burst_bytes ? h->large_bytes : h->burst_bytes)) {
        struct history_partition *p = largest(h);
        for (const uint64_t before = p->bytes; p->bytes && before - p->bytes <= h->max_bytes / TRIM_SHARE;)
            if (!drop_oldest(h, p, pinned))
                return;
    }
}

static const struct store_event *kept_from(const struct history *h, size_t at)
{
    while (at < h->end && !h->entries[at].partition)
        at++;
    return at < h->end ? &h->entries[at].event : NULL;
}

const struct store_event *history_at(const struct history *h, uint64_t sequence)
{
    if (sequence >= h->next)
        return NULL;
    const uint64_t back = h->next - sequence;
    size_t low = back < h->end - h->begin ? h->end - back : h->begin, high = h->end;
    while (h->entries[low].event.sequence < sequence) {
        const size_t middle = low + (high - low) / 2;
        if (h->entries[middle].event.sequence < sequence)
            low = middle + 1;
        else
            high = middle;
    }
    return kept_from(h, low);
}

const struct store_event *history_after(const struct history *h, const struct store_event *e)
{
    return kept_from(h, (size_t)((const struct history_entry *)e - h->entries) + 1);
}

static bool changed_after(const struct history *h, const struct history_partition *p, int64_t after)
{
    return p && p->bytes && h->entries[p->newest].event.revision > after;
}

uint64_t history_find(const struct history *h, struct str prefix, int64_t after)
{
    const struct str name = store_key_resource(prefix);
    if (name.n && !changed_after(h, map_get(&h->partitions, name), after) && !changed_after(h, &h->unsorted, after))
        return h->next;
    size_t low = h->begin, high = h->end;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (h->entries[middle].event.revision <= after)
            low = middle + 1;
        else
            high = middle;
    }
    return low < h->end ? h->entries[low].event.sequence : h->next;
}

int64_t history_compacted(const struct history *h, struct str prefix)
{
    const struct str name = store_key_resource(prefix);
    int64_t compacted = h->unsorted.compacted;
    const struct history_partition *p = name.n ? map_get(&h->partitions, name) : h->unsorted.next;
    for (; p; p = name.n ? NULL : p->next)
        if (p->compacted > compacted && (name.n || str_starts(p->name, prefix)))
            compacted = p->compacted;
    return compacted;
}
