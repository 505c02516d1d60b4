/* See shared_list.h. */
#include "node/service_proxy/shared_list.h"

#include <stdlib.h>

#include "lib/base/mem.h"
#include "node/service_proxy/frontends.h"

static enum shared_list_form form_of(const struct rules_service *s, enum rules_list which)
{
    if (which == RULES_SOURCES)
        return FORM_SOURCES;
    if (which == RULES_BACKENDS && s->ipvs)
        return FORM_IPVS;
    return s->affinity_s ? FORM_AFFINITY : FORM_BACKENDS;
}

struct shared_list *shared_list_of(struct map *copies, const struct rules_service *s,
                                   enum rules_list which)
{
    const struct rules_items items = rules_items(s, which);
    const uintptr_t key[] = {(uintptr_t)items.at, items.count, form_of(s, which)};
    const size_t bytes =
        items.count * (which == RULES_SOURCES ? sizeof *s->sources : sizeof *s->backends);
    struct shared_list *l = map_get(copies, str_make(key, sizeof key));
    if (!l) {
        l = mem_alloc(sizeof *l + bytes);
        if (!l || map_set(copies, str_make(key, sizeof key), l, NULL) < 0) {
            mem_free(l);
            return NULL;
        }
        *l = (struct shared_list){.form = form_of(s, which), .count = items.count, .bytes = bytes};
        memcpy(l->items, items.at, bytes);
    }
    l->refs++;
    return l;
}

void shared_list_unref(struct shared_list *l)
{
    if (l && --l->refs == 0)
        mem_free(l);
}

/* The list, in which those that the kernel has keep their places. */
static const struct net_addr *keep_places(struct arena *a, const struct net_addr *sorted,
                                          size_t count, const struct net_addr *given,
                                          size_t given_count)
{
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

static bool same_item(const struct shared_list *a, const struct shared_list *b, size_t i)
{
    if (a->form == FORM_SOURCES) {
        const struct net_prefix *x = (const void *)a->items, *y = (const void *)b->items;
        return x[i].bits == y[i].bits && net_addr_same_ip(&x[i].addr, &y[i].addr);
    }
    const struct net_addr *x = (const void *)a->items, *y = (const void *)b->items;
    return x[i].port == y[i].port && net_addr_same_ip(&x[i], &y[i]);
}

void shared_list_succeed(struct shared_list *l, struct shared_list *old, struct arena *scratch)
{
    if (l->form != FORM_SOURCES)
        memmove(l->items,
                keep_places(scratch, (const void *)l->items, l->count, (const void *)old->items,
                            old->count),
                l->bytes);
    l->id = old->id;
    old->succeeded = true;
    old->same_items = l->form == old->form && l->count == old->count;
    for (size_t i = 0; i < l->count && old->same_items; i++)
        old->same_items = same_item(l, old, i);
}
