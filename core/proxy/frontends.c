/* See frontends.h. */
#include "proxy/frontends.h"

#include <stdlib.h>

enum { KEY_BYTES = 20, TAKEN_BYTES = 64 * 1024 * 1024 };

struct target {
    uint8_t key[KEY_BYTES];
    struct list frontends, changed;
    struct rules_service *given; /* NULL: the kernel has none */
};

struct candidate {
    struct list link; /* in its target */
    struct target *target;
    const struct owner *owner;
    struct rules_service *rule;
};

struct owner {
    char *name, *rank;
    size_t count;
    struct candidate frontends[];
};

/* ---- rules as values ---- */

static void *place(char **at, const void *from, size_t bytes)
{
    void *to = bytes ? memcpy(*at, from, bytes) : NULL;
    *at += bytes;
    return to;
}

/* With its lists in one piece: of the arena, or without one for mem_free. */
static struct rules_service *rule_copy(const struct rules_service *s, struct arena *a)
{
    const size_t backends = s->backend_count * sizeof *s->backends;
    const size_t inside = s->inside_count * sizeof *s->inside;
    const size_t sources = s->source_count * sizeof *s->sources;
    const size_t bytes = sizeof *s + backends + inside + sources;
    char *at = a ? arena_alloc(a, bytes) : mem_alloc(bytes);
    if (!at)
        return NULL;
    struct rules_service *copy = place(&at, s, sizeof *s);
    copy->backends = place(&at, s->backends, backends);
    copy->inside = place(&at, s->inside, inside);
    copy->sources = place(&at, s->sources, sources);
    return copy;
}

static bool same_backends(const struct net_addr *a, const struct net_addr *b, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!net_addr_same_ip(&a[i], &b[i]) || a[i].port != b[i].port)
            return false;
    return true;
}

static bool same_rule(const struct rules_service *a, const struct rules_service *b)
{
    if (a->affinity_s != b->affinity_s || a->masquerade != b->masquerade || a->local != b->local ||
        a->cluster_address != b->cluster_address || a->ipvs != b->ipvs || a->silent != b->silent ||
        a->backend_count != b->backend_count || a->inside_count != b->inside_count ||
        a->source_count != b->source_count || a->host_port != b->host_port)
        return false;
    for (size_t i = 0; i < a->source_count; i++)
        if (a->sources[i].bits != b->sources[i].bits ||
            !net_addr_same_ip(&a->sources[i].addr, &b->sources[i].addr))
            return false;
    return same_backends(a->backends, b->backends, a->backend_count) &&
           same_backends(a->inside, b->inside, a->inside_count);
}

int frontends_compare_backends(const void *a, const void *b)
{
    const struct net_addr *x = a, *y = b;
    int order = memcmp(x->ip, y->ip, sizeof x->ip);
    return order ? order : x->port - y->port;
}

/* The list, in which those that the kernel has keep their places. */
static const struct net_addr *keep_places(struct arena *a, const struct net_addr *sorted,
                                          size_t count, const struct net_addr *given,
                                          size_t given_count)
{
    if (!count || !given_count)
        return sorted;
    struct net_addr *places = arena_zalloc(a, count * sizeof *places);
    bool *placed = arena_zalloc(a, count);
    if (!places || !placed)
        return sorted;
    for (size_t i = 0; i < count && i < given_count; i++) {
        const struct net_addr *found =
            bsearch(&given[i], sorted, count, sizeof *sorted, frontends_compare_backends);
        if (found) {
            places[i] = *found;
            placed[found - sorted] = true;
        }
    }
    for (size_t i = 0, next = 0; i < count; i++) {
        if (places[i].family)
            continue;
        while (placed[next])
            next++;
        places[i] = sorted[next++];
    }
    return places;
}

static struct rules_service arranged(struct arena *a, struct rules_service s,
                                     const struct rules_service *given)
{
    s.backends = keep_places(a, s.backends, s.backend_count, given->backends, given->backend_count);
    s.inside = keep_places(a, s.inside, s.inside_count, given->inside, given->inside_count);
    return s;
}

/* ---- claiming ---- */

static void touch(struct frontends *c, struct target *t)
{
    if (list_empty(&t->changed))
        list_push_back(&c->changed, &t->changed);
}

static struct target *target_of(struct frontends *c, const struct rules_service *s)
{
    uint8_t key[KEY_BYTES] = {(uint8_t)s->protocol, (uint8_t)(s->vip.port >> 8),
                              (uint8_t)s->vip.port};
    key[3] = rules_family(s);
    if (!s->node_port)
        memcpy(key + 4, s->vip.ip, s->vip.family == 6 ? 16 : 4);
    struct target *t = map_get(&c->targets, str_make(key, sizeof key));
    if (t)
        return t;
    t = mem_zalloc(sizeof *t);
    if (!t || map_set(&c->targets, str_make(key, sizeof key), t, NULL) < 0) {
        mem_free(t);
        return NULL;
    }
    memcpy(t->key, key, sizeof key);
    list_init(&t->frontends);
    list_init(&t->changed);
    return t;
}

static void target_free(void *value)
{
    struct target *t = value;
    mem_free(t->given);
    mem_free(t);
}

static void owner_free(void *value)
{
    struct owner *o = value;
    if (!o)
        return;
    for (size_t i = 0; i < o->count; i++) {
        list_remove(&o->frontends[i].link);
        mem_free(o->frontends[i].rule);
    }
    mem_free(o->name);
    mem_free(o->rank);
    mem_free(o);
}

int frontends_set(struct frontends *c, struct str owner, const char *rank,
                  const struct rules_service *rules, size_t count)
{
    struct owner *o = map_remove(&c->owners, owner);
    for (size_t i = 0; o && i < o->count; i++)
        touch(c, o->frontends[i].target);
    owner_free(o);
    if (!count)
        return 0;
    o = mem_zalloc(sizeof *o + count * sizeof o->frontends[0]);
    if (!o || !(o->name = mem_strndup(owner.p, owner.n)) || !(o->rank = mem_strdup(rank)) ||
        map_set(&c->owners, owner, o, NULL) < 0) {
        owner_free(o);
        return -E_NOMEM;
    }
    for (; o->count < count; o->count++) {
        struct candidate *candidate = &o->frontends[o->count];
        if (!(candidate->target = target_of(c, &rules[o->count])))
            return -E_NOMEM;
        touch(c, candidate->target);
        if (!(candidate->rule = rule_copy(&rules[o->count], NULL)))
            return -E_NOMEM;
        candidate->owner = o;
        list_push_back(&candidate->target->frontends, &candidate->link);
    }
    return 0;
}

/* ---- what the kernel gets ---- */

static bool outranks(const struct candidate *a, const struct candidate *b)
{
    if (a->rule->cluster_address != b->rule->cluster_address)
        return a->rule->cluster_address;
    if (a->rule->host_port != b->rule->host_port)
        return b->rule->host_port;
    return strcmp(a->owner->rank, b->owner->rank) < 0;
}

static const struct candidate *winner(struct target *t)
{
    struct candidate *candidate, *best = NULL;
    LIST_EACH (candidate, &t->frontends, link)
        if (!best || outranks(candidate, best))
            best = candidate;
    return best;
}

static void forget_given(struct frontends *c)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&c->targets, &it);
    while (map_iter_next(&c->targets, &it, &key, &value)) {
        struct target *t = value;
        mem_free(t->given);
        t->given = NULL;
        touch(c, t);
    }
}

int frontends_take(struct frontends *c, struct arena *a, struct rules_table *t)
{
    struct target *target, *next;
    size_t max = 1;
    buf_done(&c->taken);
    buf_init(&c->taken, TAKEN_BYTES);
    if (!t->partial)
        forget_given(c);
    LIST_EACH (target, &c->changed, changed)
        max++;
    struct rules_service *come = arena_alloc(a, 2 * max * sizeof *come);
    if (!come)
        return -E_NOMEM;
    struct rules_service *go = come + max;
    t->services = come;
    t->former = go;
    LIST_EACH_SAFE (target, next, &c->changed, changed) {
        const struct candidate *best = winner(target);
        const struct rules_service *now = best ? best->rule : NULL, *before = target->given;
        list_remove(&target->changed);
        struct rules_service moved;
        if (now && before) {
            moved = arranged(a, *now, before);
            now = &moved;
            if (same_rule(now, before))
                continue;
        }
        if (before && !(before = rule_copy(before, a)))
            return -E_NOMEM;
        if (before)
            go[t->former_count++] = *before;
        if (!now) {
            target_free(map_remove(&c->targets, str_make(target->key, KEY_BYTES)));
            continue;
        }
        mem_free(target->given);
        if (!(target->given = rule_copy(now, NULL)))
            return -E_NOMEM;
        come[t->service_count++] = *target->given;
        buf_append(&c->taken, (const void *)&target, sizeof(void *));
    }
    return c->taken.failed ? -E_NOMEM : 0;
}

const struct rules_service *frontends_taken(const struct frontends *c, size_t index,
                                            const char **ret_owner)
{
    struct target *const *targets = (struct target *const *)c->taken.data;
    const struct candidate *best =
        index < buf_len(&c->taken) / sizeof(void *) ? winner(targets[index]) : NULL;
    if (!best)
        return NULL;
    *ret_owner = best->owner->name;
    return targets[index]->given;
}

void frontends_init(struct frontends *c)
{
    map_init(&c->owners);
    map_init(&c->targets);
    list_init(&c->changed);
    buf_init(&c->taken, TAKEN_BYTES);
}

void frontends_done(struct frontends *c)
{
    map_done(&c->owners, owner_free);
    map_done(&c->targets, target_free);
    buf_done(&c->taken);
}
