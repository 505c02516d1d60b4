/* See frontends.h. */
#include "node/service_proxy/frontends.h"

#include "node/service_proxy/shared_list.h"

enum { KEY_BYTES = 20, TAKEN_BYTES = 64 * 1024 * 1024 };

struct lists {
    struct shared_list *at[RULES_LISTS]; /* NULL: empty */
};

struct rule {
    struct rules_service service;
    struct lists lists;
};

struct target {
    uint8_t key[KEY_BYTES];
    struct list frontends, changed;
    bool in_kernel;
    struct rule given; /* all zero unless in_kernel */
};

struct candidate {
    struct list link; /* in its target */
    struct target *target;
    const struct owner *owner;
    struct rule rule;
};

struct owner {
    char *name, *rank;
    size_t count;
    struct candidate frontends[];
};

/* ---- rules as values ---- */

/* After -E_NOMEM, the rule has only some of its lists. */
static int rule_init(struct rule *r, const struct rules_service *s, struct map *copies)
{
    r->service = *s;
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        if (!rules_items(s, which).count)
            continue;
        struct shared_list *l = r->lists.at[which] = shared_list_of(copies, s, which);
        if (!l)
            return -E_NOMEM;
        l->candidates++;
        rules_items_set(&r->service, which, (struct rules_items){l->items, l->count});
    }
    return 0;
}

static void lists_unref(const struct lists *lists)
{
    for (enum rules_list which = 0; which < RULES_LISTS; which++)
        shared_list_unref(lists->at[which]);
}

static void rule_done(struct rule *r)
{
    for (enum rules_list which = 0; which < RULES_LISTS; which++)
        if (r->lists.at[which])
            r->lists.at[which]->candidates--;
    lists_unref(&r->lists);
}

static bool same_rule(const struct rule *now, const struct rule *before)
{
    const struct rules_service *a = &now->service, *b = &before->service;
    for (enum rules_list which = 0; which < RULES_LISTS; which++)
        if (a->list_ids[which] != b->list_ids[which] ||
            (now->lists.at[which] != before->lists.at[which] &&
             !before->lists.at[which]->same_items))
            return false;
    return a->affinity_s == b->affinity_s && a->affinity_id == b->affinity_id &&
           a->masquerade == b->masquerade && a->local == b->local &&
           a->cluster_address == b->cluster_address && a->ipvs == b->ipvs &&
           a->silent == b->silent && a->host_port == b->host_port;
}

int frontends_compare_backends(const void *a, const void *b)
{
    const struct net_addr *x = a, *y = b;
    int order = memcmp(x->ip, y->ip, sizeof x->ip);
    return order ? order : x->port - y->port;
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
    lists_unref(&t->given.lists);
    mem_free(t);
}

static void owner_free(void *value)
{
    struct owner *o = value;
    if (!o)
        return;
    for (size_t i = 0; i < o->count; i++) {
        list_remove(&o->frontends[i].link);
        rule_done(&o->frontends[i].rule);
    }
    mem_free(o->name);
    mem_free(o->rank);
    mem_free(o);
}

static int add_candidate(struct frontends *c, struct owner *o, const struct rules_service *s,
                         struct map *copies)
{
    struct candidate *candidate = &o->frontends[o->count];
    if (!(candidate->target = target_of(c, s)))
        return -E_NOMEM;
    touch(c, candidate->target);
    if (rule_init(&candidate->rule, s, copies) < 0) {
        rule_done(&candidate->rule);
        return -E_NOMEM;
    }
    candidate->owner = o;
    list_push_back(&candidate->target->frontends, &candidate->link);
    o->count++;
    return 0;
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
    struct map copies = {0};
    int rc = 0;
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = add_candidate(c, o, &rules[i], &copies);
    map_done(&copies, NULL);
    return rc;
}

/* ---- what the kernel gets ---- */

static bool outranks(const struct candidate *a, const struct candidate *b)
{
    if (a->rule.service.cluster_address != b->rule.service.cluster_address)
        return a->rule.service.cluster_address;
    if (a->rule.service.host_port != b->rule.service.host_port)
        return b->rule.service.host_port;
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

/* The rule that the kernel had, whose references pass to the caller. */
static struct rule withdraw(struct target *t)
{
    const struct rule before = t->given;
    for (enum rules_list which = 0; which < RULES_LISTS; which++)
        if (before.lists.at[which])
            before.lists.at[which]->given--;
    t->given = (struct rule){0};
    t->in_kernel = false;
    return before;
}

static void give(struct frontends *c, struct target *t, const struct rule *now,
                 const struct lists *before, struct arena *a)
{
    t->given = *now;
    t->in_kernel = true;
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        struct shared_list *l = now->lists.at[which], *old = before->at[which];
        if (!l)
            continue;
        if (!l->id && old && !old->candidates && !old->succeeded)
            shared_list_succeed(l, old, a);
        else if (!l->id)
            l->id = ++c->last_list_id;
        l->refs++;
        l->given++;
        t->given.service.list_ids[which] = l->id;
    }
}

/* Also renumbers the lists, so that IDs never run out. */
static void forget_given(struct frontends *c)
{
    struct map_iter it;
    struct str key;
    void *value;
    c->last_list_id = 0;
    map_iter_init(&c->targets, &it);
    while (map_iter_next(&c->targets, &it, &key, &value)) {
        struct target *t = value;
        const struct candidate *candidate;
        const struct rule before = withdraw(t);
        lists_unref(&before.lists);
        touch(c, t);
        LIST_EACH (candidate, &t->frontends, link)
            for (enum rules_list which = 0; which < RULES_LISTS; which++)
                if (candidate->rule.lists.at[which])
                    candidate->rule.lists.at[which]->id = ++c->last_list_id;
    }
}

/* Once all rules are given. The items of a list that is about to be freed move into the arena. */
static void finish_former(struct rules_service *s, const struct lists *lists, struct arena *a)
{
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        struct shared_list *l = lists->at[which];
        s->list_stays[which] = l && (l->given || l->same_items);
        if (!l || l->candidates)
            continue;
        void *copy = l->copy ? NULL : arena_alloc(a, l->bytes);
        if (copy)
            l->copy = memcpy(copy, l->items, l->bytes);
        rules_items_set(s, which, (struct rules_items){l->copy, l->count});
    }
    lists_unref(lists);
}

int frontends_take(struct frontends *c, struct arena *a, struct rules_table *t)
{
    struct target *target, *next;
    size_t max_come = 1, max_go = 1;
    buf_done(&c->taken);
    buf_init(&c->taken, TAKEN_BYTES);
    t->partial &= c->last_list_id < UINT32_MAX / 2;
    if (!t->partial)
        forget_given(c);
    LIST_EACH (target, &c->changed, changed) {
        max_come += !list_empty(&target->frontends);
        max_go += target->in_kernel;
    }
    struct rules_service *come = arena_alloc(a, max_come * sizeof *come);
    struct rules_service *go = arena_alloc(a, max_go * sizeof *go);
    struct lists *former_lists = arena_alloc(a, max_go * sizeof *former_lists);
    if (!come || !go || !former_lists)
        return -E_NOMEM;
    t->services = come;
    t->former = go;
    LIST_EACH_SAFE (target, next, &c->changed, changed) {
        const struct candidate *best = winner(target);
        const bool was_in_kernel = target->in_kernel;
        const struct rule before = withdraw(target);
        list_remove(&target->changed);
        if (best)
            give(c, target, &best->rule, &before.lists, a);
        if (best && was_in_kernel && same_rule(&target->given, &before)) {
            lists_unref(&before.lists);
            continue;
        }
        if (was_in_kernel) {
            former_lists[t->former_count] = before.lists;
            go[t->former_count++] = before.service;
        }
        if (best) {
            come[t->service_count++] = target->given.service;
            buf_append(&c->taken, (const void *)&target, sizeof(void *));
        } else {
            target_free(map_remove(&c->targets, str_make(target->key, KEY_BYTES)));
        }
    }
    for (size_t i = 0; i < t->former_count; i++)
        finish_former(&go[i], &former_lists[i], a);
    return c->taken.failed || a->failed ? -E_NOMEM : 0;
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
    return &targets[index]->given.service;
}

void frontends_init(struct frontends *c)
{
    *c = (struct frontends){0};
    list_init(&c->changed);
    buf_init(&c->taken, TAKEN_BYTES);
}

void frontends_done(struct frontends *c)
{
    map_done(&c->owners, owner_free);
    map_done(&c->targets, target_free);
    buf_done(&c->taken);
}
