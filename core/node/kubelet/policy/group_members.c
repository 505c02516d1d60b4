/* See group_members.h. */
#include "node/kubelet/policy/group_members.h"

#include "lib/base/share.h"
#include "lib/base/str_buffer.h"

#include <stdlib.h>

enum { NAME_BYTES = 256, GROUP_BYTES = 128 * 1024 * 1024 };

struct group {
    char namespace[NAME_BYTES], name[NAME_BYTES];
    uint32_t number;
    bool used, omitted;
    struct share_claim claim;       /* during members_take */
    struct object *given, *current; /* NULL: no members */
    size_t count;                   /* of `current` */
};

static struct str key_of(const char *namespace, const char *name, char key[2 * NAME_BYTES])
{
    STR_MUST_FORMAT(key, (size_t)2 * NAME_BYTES, "%s/%s", namespace, name);
    return str_of(key);
}

static void hold(struct object **held, struct object *o)
{
    if (*held)
        object_unref(*held);
    *held = o ? object_ref(o) : NULL;
}

static void group_free(void *value)
{
    struct group *g = value;
    hold(&g->given, NULL);
    hold(&g->current, NULL);
    mem_free(g);
}

void members_clear(struct members *m)
{
    map_done(&m->groups, group_free);
    *m = (struct members){0};
}

void members_unuse(struct members *m)
{
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(&m->groups, &it); map_iter_next(&m->groups, &it, &key, &value);)
        ((struct group *)value)->used = false;
}

uint32_t members_use(struct members *m, const char *namespace, const char *name)
{
    char text[2 * NAME_BYTES];
    const struct str key = key_of(namespace, name, text);
    struct group *g = map_get(&m->groups, key);
    if (!g) {
        if (!(g = mem_zalloc(sizeof *g)) || map_set(&m->groups, key, g, NULL) < 0) {
            mem_free(g);
            return 0;
        }
        STR_MUST_COPY(g->namespace, sizeof g->namespace, str_of(namespace));
        STR_MUST_COPY(g->name, sizeof g->name, str_of(name));
        g->number = ++m->last_number;
    }
    g->used = true;
    return g->number;
}

bool members_uses(const struct members *m, const struct object *group)
{
    char key[2 * NAME_BYTES];
    return map_has(&m->groups, key_of(group->namespace, group->name, key));
}

/* Those addresses of a group that another version of it lacks. */
static void put_missing(uint32_t number, const struct json *group, const struct json *other,
                        struct buf *to)
{
    struct policy_entry e = {.kind = POLICY_MEMBER, .number = number};
    const bool with_port = json_path(group, "spec.port");
    struct map others = {0};
    for (const struct json *j = json_first(json_get(other, "addresses")); j && group; j = j->next)
        to->failed |= map_set(&others, json_str(j), to, NULL) < 0;
    for (const struct json *j = json_first(json_get(group, "addresses")); j; j = j->next)
        if (!map_has(&others, json_str(j)) && net_addr_parse(json_str(j), with_port, &e.first) == 0)
            buf_append(to, &e, sizeof e);
    map_done(&others, NULL);
}

static void take_group(struct group *g, struct object *o, struct buf *gone, struct buf *come)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, GROUP_BYTES);
    const struct json *before = g->given ? object_json(g->given, &a) : NULL;
    const struct json *now = o ? object_json(o, &a) : NULL;
    come->failed |= a.failed;
    put_missing(g->number, before, now, gone);
    put_missing(g->number, now, before, come);
    hold(&g->given, o);
}

/* False: out of memory. */
static bool read_current(struct group *g, const struct cache *groups)
{
    struct arena a CLEANUP_ARENA = {0};
    struct object *o = g->used ? cache_get(groups, g->namespace, g->name) : NULL;
    if (o == g->current)
        return true;
    arena_init(&a, GROUP_BYTES);
    g->count = o ? json_count(json_get(object_json(o, &a), "addresses")) : 0;
    hold(&g->current, o);
    return !a.failed;
}

static int largest_first(const void *a, const void *b)
{
    const struct group *x = *(struct group *const *)a, *y = *(struct group *const *)b;
    return x->count != y->count ? (x->count > y->count ? -1 : 1) : strcmp(x->name, y->name);
}

/* Orders the claims of each namespace by size. False: out of memory. */
static bool sort_claims(struct members *m)
{
    struct group **all = (struct group **)mem_calloc(m->groups.count, sizeof(void *));
    struct map_iter it;
    size_t count = 0;
    void *g;
    if (!all)
        return false;
    for (map_iter_init(&m->groups, &it); map_iter_next(&m->groups, &it, NULL, &g);)
        if (((struct group *)g)->claim.holder)
            all[count++] = g;
    qsort((void *)all, count, sizeof(void *), largest_first);
    for (size_t i = 0; i < count; i++) {
        list_remove(&all[i]->claim.link);
        list_push_back(&all[i]->claim.holder->claims, &all[i]->claim.link);
    }
    mem_free((void *)all);
    return true;
}

static void omit_largest(struct members *m, const struct share_holder *namespace)
{
    struct group *largest = LIST_OF(namespace->claims.next, struct group, claim.link);
    largest->omitted = true;
    m->omitted = m->omitted ? m->omitted : largest->namespace;
    share_release(&largest->claim);
}

void members_take(struct members *m, const struct cache *groups, size_t max_count, struct buf *gone,
                  struct buf *come)
{
    struct map_iter it;
    struct str key;
    void *value;
    struct share_pool pool = {0};
    for (map_iter_init(&m->groups, &it); map_iter_next(&m->groups, &it, &key, &value);) {
        struct group *g = value;
        come->failed |= !read_current(g, groups);
        g->omitted = false;
        come->failed |= share_charge(&pool, str_of(g->namespace), g->count, &g->claim) < 0;
    }
    m->omitted = NULL;
    come->failed |= pool.used > max_count && !sort_claims(m);
    while (pool.used > max_count)
        omit_largest(m, share_largest(&pool));
    for (map_iter_init(&m->groups, &it); map_iter_next(&m->groups, &it, &key, &value);) {
        struct group *g = value;
        struct object *o = g->omitted ? NULL : g->current;
        share_release(&g->claim);
        if (o != g->given)
            take_group(g, o, gone, come);
        if (!g->used)
            group_free(map_remove(&m->groups, key));
    }
}
