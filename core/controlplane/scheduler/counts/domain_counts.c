/* A hash table with open addressing; a cell that drops to 0 stays until the table is full. See
 * domain_counts.h. */
#include "controlplane/scheduler/counts/domain_counts.h"

#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/base/str.h"

struct sched_cell {
    uint32_t domain, number;
};

uint64_t sched_digest(uint64_t digest, uint64_t more)
{
    const uint64_t both[] = {digest, more};
    return str_hash_stable(str_make((const char *)both, sizeof both));
}

void sched_domain_counts_clear(struct sched_domain_counts *t)
{
    mem_free(t->cells);
    mem_free(t->levels);
    *t = (struct sched_domain_counts){0};
}

static struct sched_cell *cell_of(const struct sched_domain_counts *t, uint32_t domain)
{
    uint32_t at = (uint32_t)((uint64_t)(domain * 0x9e3779b1U) * t->size >> 32);
    while (t->cells[at].domain && t->cells[at].domain != domain)
        at = at + 1 < t->size ? at + 1 : 0;
    return &t->cells[at];
}

static bool room_for_cell(struct sched_domain_counts *t)
{
    if (t->filled * 2 < t->size)
        return true;
    struct sched_domain_counts new = {.size = 4 * (t->domains + 1)};
    new.cells = mem_calloc(new.size, sizeof *new.cells);
    if (!new.cells)
        return false;
    for (uint32_t i = 0; i < t->size; i++)
        if (t->cells[i].number)
            *cell_of(&new, t->cells[i].domain) = t->cells[i];
    mem_free(t->cells);
    t->cells = new.cells;
    t->size = new.size;
    t->filled = t->domains;
    return true;
}

static bool room_for_level(struct sched_domain_counts *t, uint32_t level)
{
    if (level < t->level_count)
        return true;
    uint32_t count = 2 * level + 2, *more = mem_realloc(t->levels, count * sizeof *more);
    if (!more)
        return false;
    memset(more + t->level_count, 0, (count - t->level_count) * sizeof *more);
    t->levels = more;
    t->level_count = count;
    return true;
}

uint32_t sched_domain_counts_get(const struct sched_domain_counts *t, uint32_t domain)
{
    return t->domains ? cell_of(t, domain)->number : 0;
}

void sched_domain_counts_add(struct sched_domain_counts *t, uint32_t domain, int by)
{
    if (!domain || !by || t->failed)
        return;
    uint32_t was = sched_domain_counts_get(t, domain), is = was + (uint32_t)by;
    ASSERT((int64_t)was + by >= 0);
    t->failed = !room_for_cell(t) || !room_for_level(t, is);
    if (t->failed)
        return;
    struct sched_cell *cell = cell_of(t, domain);
    t->filled += !cell->domain;
    *cell = (struct sched_cell){domain, is};
    t->levels[was] -= was > 0;
    t->levels[is] += is > 0;
    t->domains += (is > 0) - (was > 0);
    t->floor = is && is < t->floor ? is : t->floor;
    t->digest += (uint64_t)by * sched_digest(0, domain);
}

uint32_t sched_domain_counts_min(struct sched_domain_counts *t, uint32_t domains)
{
    if (!t->domains || t->domains < domains)
        return 0;
    while (!t->levels[t->floor])
        t->floor++;
    return t->floor;
}
