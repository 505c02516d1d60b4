/*
 * All resources there are: those of the tables, then those of definitions and of other API servers,
 * group by group. A
 * group's versions come by upstream's order (v2, v1, v1beta1, then others by name).
 */
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/catalog.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/server.h"
#include "lib/base/map.h"
#include "lib/ipc/disable.h"

#include <stdlib.h>

struct priority {
    int stage; /* 3: vN; 2: vNbetaM; 1: vNalphaM; 0: anything else */
    uint64_t major, minor;
};

static bool take_number(struct str *s, uint64_t *ret)
{
    size_t n = 0;
    while (n < s->n && s->p[n] >= '0' && s->p[n] <= '9')
        n++;
    if (!n || s->p[0] == '0' || str_to_u64(str_make(s->p, n), ret) < 0)
        return false;
    *s = str_make(s->p + n, s->n - n);
    return true;
}

static struct priority priority_of(struct str version)
{
    struct priority p = {0, 0, 0}, none = {0, 0, 0};
    if (!str_starts(version, STR("v")))
        return none;
    struct str rest = str_make(version.p + 1, version.n - 1);
    if (!take_number(&rest, &p.major))
        return none;
    p.stage = 3;
    if (!rest.n)
        return p;
    p.stage = str_starts(rest, STR("beta")) ? 2 : str_starts(rest, STR("alpha")) ? 1 : 0;
    size_t word = p.stage == 2 ? 4 : 5;
    if (!p.stage)
        return none;
    rest = str_make(rest.p + word, rest.n - word);
    return take_number(&rest, &p.minor) && !rest.n ? p : none;
}

int catalog_compare_versions(struct str x, struct str y)
{
    struct priority a = priority_of(x), b = priority_of(y);
    if (a.stage != b.stage)
        return b.stage - a.stage;
    if (!a.stage)
        return str_cmp(x, y);
    if (a.major != b.major)
        return a.major > b.major ? -1 : 1;
    return a.minor == b.minor ? 0 : a.minor > b.minor ? -1 : 1;
}

bool catalog_is_built_in(struct schema_group_version gv)
{
    for (size_t i = 0; i < schema_group_version_count(); i++) {
        struct schema_group_version fixed = schema_group_version_at(i);
        if (cstr_eq(gv.group, fixed.group) && cstr_eq(gv.version, fixed.version))
            return true;
    }
    return false;
}

struct ranked {
    struct schema_group_version gv;
    int64_t group_priority, version_priority;
};

static int by_group(const void *x, const void *y)
{
    const struct ranked *a = x, *b = y;
    int c = strcmp(a->gv.group, b->gv.group);
    return c ? c : (int)(b->group_priority - a->group_priority);
}

static int by_priority(const void *x, const void *y)
{
    const struct ranked *a = x, *b = y;
    int c = (int)(b->group_priority - a->group_priority);
    c = c ? c : strcmp(a->gv.group, b->gv.group);
    c = c ? c : (int)(b->version_priority - a->version_priority);
    return c ? c : catalog_compare_versions(str_of(a->gv.version), str_of(b->gv.version));
}

/* A group has the highest priority that one of its versions gives it. */
static void sort_by_priority(struct api *api, struct arena *a, struct schema_group_version *versions, size_t count)
{
    struct ranked *all = arena_alloc(a, (count + 1) * sizeof *all);
    if (!all)
        return;
    for (size_t i = 0; i < count; i++) {
        const struct aggregate *g = aggregate_find(api, str_of(versions[i].group), str_of(versions[i].version));
        all[i] = (struct ranked){versions[i], g ? g->group_priority : CUSTOM_GROUP, g ? g->version_priority : CUSTOM_VERSION};
    }
    qsort(all, count, sizeof *all, by_group);
    for (size_t i = 1; i < count; i++)
        if (cstr_eq(all[i].gv.group, all[i - 1].gv.group))
            all[i].group_priority = all[i - 1].group_priority;
    qsort(all, count, sizeof *all, by_priority);
    for (size_t i = 0; i < count; i++)
        versions[i] = all[i].gv;
}

struct making {
    struct schema_group_version *versions;
    const struct schema_resource **resources;
    size_t version_count, resource_count, fixed; /* fixed: versions of the tables */
    struct arena *arena;
    struct map chains; /* struct chain, by "group/version" */
    size_t *next;
};

struct chain {
    size_t first, *end;
};

/* Adds the version if it is new. NULL: the arena has failed. */
static struct chain *chain_of(struct making *m, struct schema_group_version gv)
{
    const struct str key = str_of(group_version(m->arena, gv.group, gv.version));
    struct chain *chain = map_get(&m->chains, key);
    if (chain)
        return chain;
    chain = arena_alloc(m->arena, sizeof *chain);
    if (m->arena->failed || map_set(&m->chains, key, chain, NULL) < 0) {
        m->arena->failed = true;
        return NULL;
    }
    chain->end = &chain->first;
    m->versions[m->version_count++] = gv;
    return chain;
}

/* NULL resources are skipped. */
static void add(struct making *m, const char *group, const char *version,
                const struct schema_resource *const *resources, size_t count)
{
    struct chain *chain = chain_of(m, (struct schema_group_version){group, version});
    for (size_t i = 0; chain && i < count; i++) {
        if (!resources[i])
            continue;
        *chain->end = m->resource_count;
        chain->end = &m->next[m->resource_count];
        m->resources[m->resource_count++] = resources[i];
    }
}

static bool is_listed(const struct api *api, struct str wanted, const char *group, const char *version)
{
    return (!wanted.p || str_is(wanted, group)) && api_serves_version(api, group, version) &&
           !(cstr_eq(group, METRICS_GROUP) && disable_has(api->disabled, PART_METRICS_API));
}

static void add_built_in(struct making *m, const struct api *api, struct str group)
{
    for (size_t i = 0; i < schema_group_version_count(); i++)
        if (is_listed(api, group, schema_group_version_at(i).group, schema_group_version_at(i).version))
            chain_of(m, schema_group_version_at(i));
    m->fixed = m->version_count;
    for (size_t i = 0; m->fixed && i < schema_resource_count(); i++) {
        const struct schema_resource *r = schema_resource_at(i);
        if (is_listed(api, group, schema_resource_group(r), schema_resource_version(r)))
            add(m, schema_resource_group(r), schema_resource_version(r), &r, 1);
    }
}

static void add_crd(struct making *m, const struct crd *c)
{
    for (const struct crd_version *v = c->versions; v < c->versions + c->version_count; v++)
        if (v->served)
            add(m, c->group, v->name, (const struct schema_resource *[]){v->main, v->status, v->scale}, 3);
}

/* Behind the last of the tables' versions of its group; SIZE_MAX: they have none. */
static size_t place_in_tables(const struct making *m, struct schema_group_version gv)
{
    size_t at = SIZE_MAX;
    for (size_t i = 0; i < m->fixed; i++)
        if (cstr_eq(m->versions[i].group, gv.group))
            at = i + 1;
    return at;
}

/* By group; versions of a group that the tables have too go behind that group's own. */
static void place_versions(struct making *m)
{
    for (size_t i = m->fixed; i < m->version_count; i++) {
        struct schema_group_version gv = m->versions[i];
        size_t at = place_in_tables(m, gv);
        if (at == SIZE_MAX)
            continue;
        memmove(m->versions + at + 1, m->versions + at, (i - at) * sizeof gv);
        m->versions[at] = gv;
        m->fixed++;
    }
}

/* Clients take a short name from the first group that has it: the machine's own must hide nobody's. */
static void place_own_last(struct making *m)
{
    static const char *const last[] = {METRICS_GROUP, "machine.keelson.dev"};
    for (size_t i = 0; i < sizeof last / sizeof last[0]; i++)
        for (size_t left = m->version_count, at = 0; left; left--) {
            struct schema_group_version gv = m->versions[at];
            if (!cstr_eq(gv.group, last[i])) {
                at++;
                continue;
            }
            memmove(m->versions + at, m->versions + at + 1, (m->version_count - at - 1) * sizeof gv);
            m->versions[m->version_count - 1] = gv;
        }
}

static const size_t *end_chains(struct making *m)
{
    size_t *first = arena_alloc(m->arena, (m->version_count + 1) * sizeof *first);
    for (size_t i = 0; first && i < m->version_count; i++) {
        struct chain *chain = chain_of(m, m->versions[i]);
        if (!chain)
            break;
        *chain->end = m->resource_count;
        first[i] = chain->first;
    }
    map_done(&m->chains, NULL);
    return first;
}

int catalog_of_group(struct api *api, struct arena *a, struct str group, struct catalog *ret)
{
    struct crd *const *all;
    size_t count, served = 0;
    int rc = crd_all(api, group, &all, &count);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < count; i++)
        served += all[i]->version_count;
    size_t others = 0;
    const struct aggregate *g;
    LIST_EACH(g, aggregates_all(api), link)
        others++;
    struct making m = {.arena = a};
    const size_t max_resources = schema_resource_count() + 3 * served;
    m.versions = arena_alloc(a, (schema_group_version_count() + served + others) * sizeof m.versions[0]);
    m.resources = arena_alloc(a, max_resources * sizeof(const struct schema_resource *));
    m.next = arena_alloc(a, max_resources * sizeof *m.next);
    if (a->failed)
        return -E_NOMEM;
    add_built_in(&m, api, group);
    for (size_t i = 0; i < count; i++)
        add_crd(&m, all[i]);
    LIST_EACH(g, aggregates_all(api), link)
        if (!group.p || str_is(group, g->group))
            add(&m, g->group, g->version, NULL, 0);
    sort_by_priority(api, a, m.versions + m.fixed, m.version_count - m.fixed);
    place_versions(&m);
    place_own_last(&m);
    const size_t *first = end_chains(&m);
    if (a->failed)
        return -E_NOMEM;
    *ret = (struct catalog){m.versions, m.version_count, m.resources, m.resource_count, first, m.next};
    return 0;
}

int catalog_make(struct api *api, struct arena *a, struct catalog *ret)
{
    return catalog_of_group(api, a, str_make(NULL, 0), ret);
}
