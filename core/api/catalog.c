/*
 * All resources there are: those of the tables, then those of definitions and of other API servers,
 * group by group. A
 * group's versions come by upstream's order (v2, v1, v1beta1, then others by name).
 */
#include "api/aggregate/aggregate.h"
#include "api/catalog.h"
#include "api/crd/crd.h"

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

static int by_group_version(const void *x, const void *y)
{
    const struct schema_group_version *a = x, *b = y;
    int c = strcmp(a->group, b->group);
    return c ? c : catalog_compare_versions(str_of(a->version), str_of(b->version));
}

struct making {
    struct schema_group_version *versions;
    const struct schema_resource **resources;
    size_t version_count, resource_count, fixed; /* fixed: versions of the tables */
};

static void add_version(struct making *m, const struct crd_version *v)
{
    const struct schema_resource *const of[] = {v->main, v->status, v->scale};
    m->versions[m->version_count++] = (struct schema_group_version){v->names.group, v->name};
    for (size_t i = 0; i < 3; i++)
        if (of[i])
            m->resources[m->resource_count++] = of[i];
}

static void add_aggregate(struct making *m, const struct aggregate *g)
{
    m->versions[m->version_count++] = (struct schema_group_version){g->group, g->version};
    for (size_t i = 0; i < g->resource_count; i++)
        m->resources[m->resource_count++] = g->resources[i];
}

/* Behind the last of the tables' versions of its group; SIZE_MAX: they have none. */
static size_t place_in_tables(const struct making *m, struct schema_group_version gv, bool *ret_known)
{
    size_t at = SIZE_MAX;
    *ret_known = false;
    for (size_t i = 0; i < m->fixed; i++)
        if (cstr_eq(m->versions[i].group, gv.group)) {
            at = i + 1;
            *ret_known = *ret_known || cstr_eq(m->versions[i].version, gv.version);
        }
    return at;
}

/* Each once, by group; versions of a group that the tables have too go behind that group's own. */
static void place_versions(struct making *m)
{
    size_t count = m->version_count, kept = m->fixed;
    qsort(m->versions + m->fixed, count - m->fixed, sizeof m->versions[0], by_group_version);
    for (size_t i = m->fixed; i < count; i++) {
        struct schema_group_version gv = m->versions[i];
        bool known;
        if (kept > m->fixed && by_group_version(&m->versions[kept - 1], &gv) == 0)
            continue;
        size_t at = place_in_tables(m, gv, &known);
        if (known)
            continue;
        if (at != SIZE_MAX) {
            memmove(m->versions + at + 1, m->versions + at, (kept - at) * sizeof gv);
            m->fixed++;
        }
        m->versions[at != SIZE_MAX ? at : kept] = gv;
        kept++;
    }
    m->version_count = kept;
}

/* Clients take a short name from the first group that has it: the machine's own must hide nobody's. */
static void place_own_last(struct making *m)
{
    static const char *const last[] = {"metrics.k8s.io", "machine.keelson.dev"};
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

int catalog_make(struct api *api, struct arena *a, struct catalog *ret)
{
    struct crd *const *all;
    size_t count, served = 0;
    int rc = crd_all(api, &all, &count);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < count; i++)
        served += all[i]->version_count;
    size_t others = 0, parts = 0;
    const struct aggregate *g;
    LIST_EACH(g, aggregates_all(api), link) {
        others++;
        parts += g->resource_count;
    }
    struct making m = {.fixed = schema_group_version_count()};
    m.versions = arena_alloc(a, (m.fixed + served + others) * sizeof m.versions[0]);
    m.resources = arena_alloc(a, (schema_resource_count() + 3 * served + parts) *
                                     sizeof(const struct schema_resource *));
    if (!m.versions || !m.resources)
        return -E_NOMEM;
    for (; m.version_count < m.fixed; m.version_count++)
        m.versions[m.version_count] = schema_group_version_at(m.version_count);
    for (; m.resource_count < schema_resource_count(); m.resource_count++)
        m.resources[m.resource_count] = schema_resource_at(m.resource_count);
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < all[i]->version_count; k++)
            if (all[i]->versions[k].served)
                add_version(&m, &all[i]->versions[k]);
    LIST_EACH(g, aggregates_all(api), link)
        add_aggregate(&m, g);
    place_versions(&m);
    place_own_last(&m);
    *ret = (struct catalog){m.versions, m.version_count, m.resources, m.resource_count};
    return 0;
}
