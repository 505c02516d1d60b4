/*
 * What nodes have in common: values of labels, numbered so that counting by them is an array, and images.
 * See state.h.
 *
 * Invariant: each number of a topology is either unused or of exactly one value that some node has; every
 * known node holds one use of each of its values, and of each of its images.
 */
#include "lib/base/assert.h"
#include "lib/codec/json_index.h"
#include "controlplane/scheduler/state.h"

struct sched_domain {
    uint32_t number, nodes;
};

/* ---- values of one label ---- */

static uint32_t number_take(struct sched_topology *t)
{
    return t->unused_count ? t->unused[--t->unused_count] : t->top++;
}

static uint32_t domain_enter(struct sched_topology *t, struct str value)
{
    struct sched_domain *d = map_get(&t->domains, value);
    if (!d) {
        d = mem_zalloc(sizeof *d);
        if (!d || map_set(&t->domains, value, d, NULL) < 0) {
            mem_free(d);
            return SCHED_NO_DOMAIN;
        }
        d->number = number_take(t);
    }
    d->nodes++;
    t->nodes++;
    return d->number;
}

static void domain_leave(struct sched_topology *t, struct str value)
{
    struct sched_domain *d = map_get(&t->domains, value);
    t->nodes -= d != NULL;
    if (!d || --d->nodes)
        return;
    map_remove(&t->domains, value);
    if (t->unused_count == t->unused_size) {
        uint32_t size = t->unused_size ? t->unused_size * 2 : 16;
        uint32_t *more = mem_realloc(t->unused, size * sizeof *more);
        if (more) {
            t->unused = more;
            t->unused_size = size;
        }
    }
    if (t->unused_count < t->unused_size) /* else the number is never given again */
        t->unused[t->unused_count++] = d->number;
    mem_free(d);
}

/* ---- topologies ---- */

static int topology_fill(struct sched_state *s, uint32_t at)
{
    struct sched_topology *t = &s->topologies[at];
    for (size_t i = 0; i < s->known_count; i++) {
        struct sched_node *n = s->known[i];
        const struct json *value = json_index_get(&n->label_index, str_of(t->key));
        n->domains[at] = value ? domain_enter(t, json_str(value)) : SCHED_NO_DOMAIN;
        if (value && n->domains[at] == SCHED_NO_DOMAIN)
            return -E_NOMEM;
    }
    return 0;
}

/* Doubles the columns of every node. */
static int topology_append(struct sched_state *s)
{
    uint32_t count = s->topology_count ? 2 * s->topology_count : 2;
    struct sched_topology *t = mem_realloc(s->topologies, count * sizeof *t);
    if (!t)
        return -E_NOMEM;
    s->topologies = t;
    for (size_t i = 0; i < s->known_count; i++) {
        uint32_t *domains = mem_realloc(s->known[i]->domains, count * sizeof *domains);
        if (!domains)
            return -E_NOMEM;
        for (uint32_t k = s->topology_count; k < count; k++)
            domains[k] = SCHED_NO_DOMAIN;
        s->known[i]->domains = domains;
    }
    for (uint32_t k = count; k > s->topology_count; k--) {
        t[k - 1] = (struct sched_topology){.next_free = s->free_topology};
        s->free_topology = k;
    }
    s->topology_count = count;
    return 0;
}

static void topology_clear(struct sched_topology *t)
{
    map_done(&t->domains, mem_free);
    mem_free(t->unused);
    mem_free(t->key);
    *t = (struct sched_topology){0};
}

int sched_topology_ref(struct sched_state *s, struct str key, uint32_t *ret_topology)
{
    key.n = key.n ? strnlen(key.p, key.n) : 0; /* as it is kept */
    uintptr_t number = (uintptr_t)map_get(&s->topology_by_key, key);
    if (number) {
        s->topologies[number - 1].refs++;
        *ret_topology = (uint32_t)number - 1;
        return 0;
    }
    if (!s->free_topology && topology_append(s) < 0)
        return -E_NOMEM;
    number = s->free_topology;
    const uint32_t at = s->free_topology - 1;
    struct sched_topology *t = &s->topologies[at];
    s->free_topology = t->next_free;
    t->refs = 1;
    t->top = SCHED_NO_DOMAIN + 1;
    t->key = mem_strndup(key.p ? key.p : "", key.n);
    if (!t->key || topology_fill(s, at) < 0 ||
        map_set(&s->topology_by_key, key, (void *)number, NULL) < 0) {
        sched_topology_unref(s, at);
        return -E_NOMEM;
    }
    *ret_topology = at;
    return 0;
}

void sched_topology_unref(struct sched_state *s, uint32_t topology)
{
    ASSERT(topology < s->topology_count && s->topologies[topology].refs);
    struct sched_topology *t = &s->topologies[topology];
    if (--t->refs)
        return;
    if (t->key)
        map_remove(&s->topology_by_key, str_of(t->key));
    topology_clear(t);
    t->next_free = s->free_topology;
    s->free_topology = topology + 1;
}

void sched_topologies_done(struct sched_state *s)
{
    for (uint32_t i = 0; i < s->topology_count; i++)
        topology_clear(&s->topologies[i]);
    mem_free(s->topologies);
    map_done(&s->topology_by_key, NULL);
    map_done(&s->images, mem_free);
}

void sched_topology_node(struct sched_state *s, struct sched_node *n, const struct json *labels)
{
    uint32_t *domains = n->domains;
    CLEANUP_JSON_INDEX struct json_index before = json_index_of(n->labels);
    CLEANUP_JSON_INDEX struct json_index after = json_index_of(labels);
    for (uint32_t i = 0; i < s->topology_count; i++) {
        struct sched_topology *t = &s->topologies[i];
        const struct json *was = t->refs ? json_index_get(&before, str_of(t->key)) : NULL;
        const struct json *is = t->refs ? json_index_get(&after, str_of(t->key)) : NULL;
        bool had = domains[i] != SCHED_NO_DOMAIN;
        if (had && is && str_eq(json_str(was), json_str(is)))
            continue;
        domains[i] = is ? domain_enter(t, json_str(is)) : SCHED_NO_DOMAIN;
        if (had)
            domain_leave(t, json_str(was));
    }
}

/* ---- images ---- */

static void images_leave(struct sched_state *s, struct sched_node *n)
{
    for (size_t i = 0; i < n->image_count; i++) {
        struct sched_image *g = n->images[i];
        if (--g->nodes == 0) {
            map_remove(&s->images, str_make(g->name, g->name_bytes));
            mem_free(g);
        }
    }
    mem_free(n->images);
    n->images = NULL;
    n->image_count = 0;
}

static struct sched_image *image_enter(struct sched_state *s, struct str name, int64_t size_bytes)
{
    struct sched_image *g = map_get(&s->images, name);
    if (!g) {
        g = mem_zalloc(sizeof *g + name.n);
        if (!g)
            return NULL;
        g->name_bytes = name.n;
        memcpy(g->name, name.p, name.n);
        if (map_set(&s->images, name, g, NULL) < 0) {
            mem_free(g);
            return NULL;
        }
    }
    g->size_bytes = size_bytes;
    g->nodes++;
    return g;
}

int sched_images_node(struct sched_state *s, struct sched_node *n, const struct json *images)
{
    size_t names = 0;
    for (struct json *g = json_first(images); g; g = g->next)
        names += json_count(json_get(g, "names"));
    struct sched_image **now = names ? mem_calloc(names, sizeof *now) : NULL;
    if (names && !now)
        return -E_NOMEM;
    names = 0;
    for (struct json *g = json_first(images); g; g = g->next)
        for (struct json *name = json_first(json_get(g, "names")); name; name = name->next) {
            now[names] = image_enter(s, json_str(name), json_path_i64(g, "sizeBytes", 0));
            names += now[names] != NULL;
        }
    images_leave(s, n);
    n->images = now;
    n->image_count = names;
    return 0;
}
