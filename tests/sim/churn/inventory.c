/* See inventory.h. */
#include "tests/sim/churn/inventory.h"

#include <ctype.h>
#include <stdio.h>

#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "tests/sim/churn/ledger.h"
#include "tests/sim/cluster/machines.h"

enum { KIB = 1024, GROWTH_BYTES = 32 * KIB, PROFILE_BYTES = 8 * KIB };
enum { PROCESSES_MAX = 128, SHOWN_BYTES = 96, SHOWN_STACKS = 3 };
enum { STORE_FILES = 3 }; /* a first snapshot, and the log segments until the next one */

struct amount {
    int64_t count, bytes;
    const struct ledger_block *sample; /* valid until time passes */
};

struct holdings {
    struct world_process process;
    const char *name;
    uint64_t serial; /* of the ledger */
    int64_t bytes;
    struct map sites; /* the first frame -> struct amount */
};

struct inventory {
    struct holdings processes[PROCESSES_MAX];
    size_t count;
    struct map directories; /* "NODE PATH" -> struct amount */
};

#define EACH_BLOCK(b, h)                                       \
    for (size_t bucket = 0; bucket < LEDGER_BUCKETS; bucket++) \
        for (const struct ledger_block *b = ledger_of(h)->buckets[bucket]; (b); (b) = (b)->next)

static const struct ledger *ledger_of(const struct holdings *h)
{
    return h->process.published;
}

static struct amount *add(struct map *m, struct str key, size_t bytes)
{
    struct amount *a = map_get(m, key);
    if (!a && map_set(m, key, a = arena_zalloc(&sim.arena, sizeof *a), NULL) < 0)
        sim_fail("the simulator is out of memory");
    a->count++;
    a->bytes += (int64_t)bytes;
    return a;
}

static struct amount amount_of(const struct map *m, struct str key)
{
    const struct amount *a = map_get(m, key);
    return a ? *a : (struct amount){0};
}

static struct str site_of(const struct ledger_block *b)
{
    return str_make(b->frames, sizeof b->frames[0]);
}

static void count_files(struct inventory *c, const struct machine *m, const char *path)
{
    if (cstr_eq(path, DATA_DIR "/store/usage")) /* it grows with time, up to its retention */
        return;
    for (const char *const *name = world_list(m->id, path); *name; name++) {
        add(&c->directories, str_of(sim_text("%s %s/", m->name, path)), 0);
        count_files(c, m, sim_text("%s/%s", path, *name));
    }
}

/* The watch history remembers what it has dropped of up to 16,384 resources, also of deleted ones.
 * These records end with the resource's name. */
static bool is_history_of_crd(const struct ledger_block *b)
{
    const bool terminated = b->size && !b->p[b->size - 1];
    return str_ends(str_make(b->p, b->size - terminated), STR(".test/things/"));
}

static void count_process(struct inventory *c, const struct machine *m, struct world_process p)
{
    ASSERT(c->count < PROCESSES_MAX);
    struct holdings *h = &c->processes[c->count++];
    *h = (struct holdings){.process = p, .name = sim_text("%s %s", m->name, p.name)};
    h->serial = ledger_of(h)->serial;
    EACH_BLOCK(b, h)
    {
        if (!is_history_of_crd(b))
            add(&h->sites, site_of(b), b->size);
        h->bytes += (int64_t)b->size;
    }
}

const struct inventory *inventory_take(void)
{
    struct inventory *c = arena_zalloc(&sim.arena, sizeof *c);
    EACH_NODE (m) {
        for (struct world_process p = {0}; world_next_process(m->id, &p);)
            count_process(c, m, p);
        count_files(c, m, "/run");
        count_files(c, m, "/var");
        count_files(c, m, "/tmp");
    }
    return c;
}

/* A restart would hide what a process has leaked. */
static const struct holdings *earlier(const struct inventory *before, const struct holdings *h)
{
    for (size_t i = 0; i < before->count; i++)
        if (before->processes[i].process.pid == h->process.pid)
            return &before->processes[i];
    sim_fail("%s is a new process", h->name);
}

/* ---- reports ---- */

static void print_stack(const struct amount *a)
{
    const struct ledger_block *b = a->sample;
    printf("#   %lld blocks, %lld bytes, as in \"", (long long)a->count, (long long)a->bytes);
    for (size_t i = 0; i < b->size && i < SHOWN_BYTES; i++)
        putchar(isprint((unsigned char)b->p[i]) ? b->p[i] : '.');
    printf("\", at");
    for (int i = 0; i < LEDGER_FRAMES && b->frames[i]; i++)
        printf(" %x", b->frames[i]);
    printf("\n");
}

/* The call stacks with most bytes among the site's new blocks. */
static void print_stacks(const struct holdings *old, const struct holdings *h, struct str site)
{
    struct map stacks = {0};
    EACH_BLOCK(b, h)
    if (b->serial >= old->serial && str_eq(site_of(b), site))
        add(&stacks, str_make(b->frames, sizeof b->frames / 2), b->size)->sample = b;
    for (int i = 0; i < SHOWN_STACKS; i++) {
        struct amount *most = &(struct amount){0};
        struct map_iter it;
        void *a;
        for (map_iter_init(&stacks, &it); map_iter_next(&stacks, &it, NULL, &a);)
            if (((struct amount *)a)->bytes > most->bytes)
                most = a;
        if (most->bytes)
            print_stack(most);
        most->bytes = 0;
    }
    map_done(&stacks, NULL);
}

static int64_t count_between(const struct holdings *h, struct str site, uint64_t from, uint64_t to)
{
    int64_t count = 0;
    EACH_BLOCK(b, h)
    count +=
        b->serial >= from && b->serial < to && str_eq(site_of(b), site) && !is_history_of_crd(b);
    return count;
}

static bool print_sites(const struct holdings *old, const struct holdings *h, struct amount min,
                        uint64_t until_serial)
{
    struct map_iter it;
    struct str site;
    bool found = false;
    for (map_iter_init(&h->sites, &it); map_iter_next(&h->sites, &it, &site, NULL);) {
        const struct amount a = amount_of(&old->sites, site), b = amount_of(&h->sites, site);
        const bool many = b.count - a.count >= min.count &&
                          count_between(h, site, old->serial, until_serial) >= min.count;
        if (!many && b.bytes - a.bytes < min.bytes)
            continue;
        printf("# %s: %lld blocks with %lld bytes have become %lld with %lld\n", h->name,
               (long long)a.count, (long long)a.bytes, (long long)b.count, (long long)b.bytes);
        print_stacks(old, h, site);
        found = true;
    }
    return found;
}

static bool print_growth(const char *where, const char *what, int64_t before, int64_t now)
{
    if (now > before)
        printf("# %s: %lld %s have become %lld\n", where, (long long)before, what, (long long)now);
    return now > before;
}

bool inventory_has_grown(const struct inventory *before, const struct inventory *busy, int blocks)
{
    const struct inventory *now = inventory_take();
    struct map_iter it;
    struct str path;
    bool grown = false;
    for (const struct holdings *h = now->processes; h < now->processes + now->count; h++) {
        const struct holdings *old = earlier(before, h);
        grown |= print_sites(old, h, (struct amount){blocks, GROWTH_BYTES, NULL},
                             earlier(busy, h)->serial);
        grown |=
            print_growth(h->name, "descriptors", old->process.descriptors, h->process.descriptors);
    }
    for (map_iter_init(&now->directories, &it);
         map_iter_next(&now->directories, &it, &path, NULL);) {
        const int64_t had = amount_of(&before->directories, path).count;
        const int64_t has = amount_of(&now->directories, path).count;
        if (has > had + (str_ends(path, STR("/store/")) ? STORE_FILES : 0))
            grown |= print_growth(sim_text(STR_FMT, STR_ARG(path)), "files", had, has);
    }
    return grown;
}

bool inventory_exceeds(const struct inventory *before, int percent)
{
    const struct inventory *now = inventory_take();
    bool found = false;
    for (const struct holdings *h = now->processes; h < now->processes + now->count; h++) {
        const struct holdings *old = earlier(before, h);
        if (h->bytes * 100 <= old->bytes * percent)
            continue;
        found = print_growth(h->name, "live bytes", old->bytes, h->bytes);
        print_sites(old, h, (struct amount){INT64_MAX, PROFILE_BYTES, NULL}, h->serial);
    }
    return found;
}
