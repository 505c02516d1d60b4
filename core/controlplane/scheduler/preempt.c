/* Choice of victims. See preempt.h. */
#include "controlplane/scheduler/preempt.h"

#include <stdlib.h>

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "controlplane/scheduler/filter_cache.h"

enum { CANDIDATES = 100, NAMESPACE_BUDGETS_BYTES = 8 * 1024 * 1024 };

/* ---- budgets ---- */

struct budget {
    struct selector selector;
    const struct json *disrupted; /* pods whose eviction is counted already */
    int64_t allowed, left;        /* left: while victims of `node` are looked at */
    const struct sched_node *node;
};

struct budgets {
    struct arena *arena;
    const struct cache *cache;
    struct map read;   /* uid -> struct budget */
    struct map arenas; /* namespace -> struct arena of its budgets, so that it cannot displace others */
    const struct sched_placed *victim;
    bool over;
};

static struct arena *arena_of(struct budgets *all, const char *namespace)
{
    struct arena *a = map_get(&all->arenas, str_of(namespace));
    if (a || !(a = arena_alloc(all->arena, sizeof *a)))
        return a;
    arena_init(a, NAMESPACE_BUDGETS_BYTES);
    return map_set(&all->arenas, str_of(namespace), a, NULL) < 0 ? NULL : a;
}

static void free_arena(void *a)
{
    arena_done(a);
}

/* NULL: there is no room for it. */
static struct budget *budget_of(struct budgets *all, const struct object *o)
{
    struct budget *b = map_get(&all->read, str_of(o->uid));
    if (b)
        return b;
    struct arena *a = arena_of(all, o->namespace);
    if (!a || a->failed)
        return NULL;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    b = arena_zalloc(a, sizeof *b);
    const struct json *tree = b ? object_json(o, &scratch) : NULL;
    const struct json *selector = json_clone(a, json_path(tree, "spec.selector"));
    if (!tree)
        return NULL;
    if (selector_from_object(a, selector, &b->selector, NULL) < 0)
        b->selector = (struct selector){0};
    b->allowed = json_path_i64(tree, "status.disruptionsAllowed", 0);
    b->disrupted = json_clone(a, json_path(tree, "status.disruptedPods"));
    return a->failed || map_set(&all->read, str_of(o->uid), b, NULL) < 0 ? NULL : b;
}

static bool charge(void *ctx, struct object *o)
{
    struct budgets *all = ctx;
    const struct sched_placed *p = all->victim;
    struct budget *b = budget_of(all, o);
    all->over |= !b; /* it may protect the pod */
    if (!b || !b->selector.term_count || !selector_matches(&b->selector, p->class->labels) || json_get(b->disrupted, p->name))
        return true;
    b->left = (b->node == p->node ? b->left : b->allowed) - 1;
    b->node = p->node;
    all->over |= b->left < 0;
    return true;
}

/* Whether ending this pod too would be more than a budget allows; counts it. */
static bool violates(struct budgets *all, const struct sched_placed *p)
{
    all->victim = p;
    all->over = false;
    if (all->cache && cache_count(all->cache) && json_count(p->class->labels))
        labels_candidate_selectors(all->cache, p->class->tree, charge, all);
    return all->over;
}

/* ---- victims of one node ---- */

struct candidate {
    struct sched_node *node;
    struct sched_placed **victims; /* the most important first */
    size_t count, violations;
    int64_t priority_sum, started_s; /* started: the earliest of the most important */
};

static int by_importance(const void *a, const void *b)
{
    const struct sched_placed *x = *(struct sched_placed *const *)a, *y = *(struct sched_placed *const *)b;
    if (x->class->priority != y->class->priority)
        return x->class->priority > y->class->priority ? -1 : 1;
    if (x->started_s != y->started_s)
        return x->started_s < y->started_s ? -1 : 1;
    return strcmp(x->uid, y->uid);
}

/* Those whom a budget protects first: they get the first chance to stay. Their number. */
static size_t protected_first(struct budgets *all, struct sched_placed **pods, size_t count, struct arena *a)
{
    size_t protected = 0, others = 0;
    struct sched_placed **rest = arena_alloc(a, count * sizeof *rest);
    for (size_t i = 0; rest && i < count; i++)
        if (violates(all, pods[i]))
            pods[protected++] = pods[i];
        else
            rest[others++] = pods[i];
    for (size_t i = 0; i < others; i++)
        pods[protected + i] = rest[i];
    return protected;
}

static void measure(struct candidate *to)
{
    qsort(to->victims, to->count, sizeof *to->victims, by_importance);
    to->started_s = to->count ? to->victims[0]->started_s : 0;
    for (size_t i = 0; i < to->count; i++)
        to->priority_sum += to->victims[i]->class->priority + ((int64_t)INT32_MAX + 1);
}

static enum sched_verdict try_node(struct sched_cycle *c, struct budgets *all, struct sched_node *node,
                                   struct candidate *ret)
{
    struct sched_placed *p, **pods = arena_alloc(c->arena, (size_t)node->requested.pods * sizeof *pods);
    size_t count = 0;
    *ret = (struct candidate){.node = node, .victims = pods};
    LIST_EACH(p, &node->pods, link)
        if (pods && p->class->priority < c->pod.class->priority)
            pods[count++] = p;
    if (count == 0)
        return SCHED_SKIP;
    for (size_t i = 0; i < count; i++) {
        int rc = sched_state_pretend(pods[i]->class, node, -1, pods[i]->ending);
        ASSERT(rc == 0);
    }
    enum sched_verdict v = sched_fits(c, node);
    qsort(pods, count, sizeof *pods, by_importance);
    size_t protected = v == SCHED_YES ? protected_first(all, pods, count, c->arena) : 0;
    struct sched_reasons *asked = c->reasons;
    c->reasons = NULL;
    for (size_t i = 0; i < count; i++) {
        struct sched_placed *one = pods[i];
        int rc = sched_state_pretend(one->class, node, 1, one->ending);
        ASSERT(rc == 0);
        if (v != SCHED_YES || sched_fits(c, node) == SCHED_YES)
            continue;
        rc = sched_state_pretend(one->class, node, -1, one->ending);
        ASSERT(rc == 0);
        ret->violations += i < protected;
        pods[ret->count++] = one;
    }
    for (size_t i = 0; i < ret->count; i++) {
        int rc = sched_state_pretend(pods[i]->class, node, 1, pods[i]->ending);
        ASSERT(rc == 0);
    }
    sched_state_settle(node);
    c->reasons = asked;
    if (v == SCHED_YES)
        measure(ret);
    return v;
}

/* ---- extenders ---- */

static void ask_about(struct sched_advice *a, const struct candidate *one)
{
    struct sched_opinion *o = sched_opinion(a, one->node);
    a->victims = SCHED_ASKING;
    if (!o)
        return;
    o->violations = one->violations;
    o->victims = json_new(&a->arena, JSON_ARRAY);
    for (size_t i = 0; i < one->count; i++)
        json_append(&a->arena, o->victims, json_new_cstr(&a->arena, one->victims[i]->uid));
}

/* Whether the node stays a candidate. Extenders may choose other victims, among the less important pods there. */
static bool advised(struct sched_cycle *c, struct candidate *one)
{
    struct sched_advice *a = c->advice;
    struct sched_placed *p;
    if (!a || a->victims == SCHED_NO_SAY)
        return true;
    if (a->victims != SCHED_ANSWERED) {
        ask_about(a, one);
        return true;
    }
    const struct sched_opinion *o = map_get(&a->by_node, str_of(one->node->name));
    one->count = 0;
    one->priority_sum = 0;
    LIST_EACH(p, &one->node->pods, link)
    {
        const struct json *uid = o ? json_first(o->victims) : NULL;
        while (uid && !str_is(json_str(uid), p->uid))
            uid = uid->next;
        if (uid && p->class->priority < c->pod.class->priority)
            one->victims[one->count++] = p;
    }
    measure(one);
    if (one->count)
        return true;
    a->refused = true;
    sched_reason(&c->parts[0], "node(s) were rejected by an extender");
    return false;
}

/* ---- the best of them ---- */

static int64_t highest(const struct candidate *c)
{
    return c->count ? c->victims[0]->class->priority : INT64_MIN;
}

static bool better(const struct candidate *a, const struct candidate *b)
{
    if (a->violations != b->violations)
        return a->violations < b->violations;
    if (highest(a) != highest(b))
        return highest(a) < highest(b);
    if (a->priority_sum != b->priority_sum)
        return a->priority_sum < b->priority_sum;
    if (a->count != b->count)
        return a->count < b->count;
    return a->started_s > b->started_s;
}

/* What this pod preempted before has yet to go, and the node will do then. */
static bool waits_for_room(const struct sched_cycle *c, const struct sched_node *node)
{
    const struct sched_placed *p;
    LIST_EACH(p, &node->pods, link)
        if (p->preempted && p->class->priority < c->pod.class->priority)
            return true;
    return false;
}

static void explain(struct sched_cycle *c, struct sched_reasons *r, size_t looked, struct buf *why)
{
    static const char useless[] = "Preemption is not helpful for scheduling";
    const char *refused = c->refused;
    size_t nodes = c->state->known_count;
    sched_reasons_add(r, useless, nodes - looked);
    c->refused = NULL;
    sched_explain(c, r, nodes, why);
    c->refused = refused;
}

void sched_preempt(struct sched_cycle *c, const struct sched_choice *choice, const struct cache *budgets,
                   struct sched_preemption *ret_preemption, struct buf *why)
{
    struct budgets all = {.arena = c->arena, .cache = budgets};
    struct sched_reasons reasons, of_one;
    struct candidate best = {0}, one;
    size_t total = choice->hopeful_count + sched_filter_cache_count(choice->filter_cache, SCHED_PREEMPTIBLE), found = 0, looked = 0;
    *ret_preemption = (struct sched_preemption){.undecided = true};
    if (!c->pod.class->preempts) {
        buf_puts(why, "not eligible due to preemptionPolicy=Never.");
        return;
    }
    if (choice->awaited && waits_for_room(c, choice->awaited)) {
        buf_puts(why, "not eligible due to a terminating pod on the nominated node.");
        return;
    }
    ret_preemption->undecided = false;
    sched_reasons_init(&reasons);
    c->reasons = &of_one;
    /* Enough candidates end the search, unless each of them breaks a budget. */
    for (size_t i = 0; i < total && (found < CANDIDATES || best.violations); i++) {
        struct sched_node *node = i < choice->hopeful_count ? choice->hopeful[i] : sched_filter_cache_next(choice->filter_cache, SCHED_PREEMPTIBLE);
        sched_reasons_init(&of_one);
        c->last_refusal = SCHED_PLUGINS;
        enum sched_verdict v = try_node(c, &all, node, &one);
        if (v == SCHED_SKIP)
            sched_reason(&c->parts[0], "No preemption victims found for incoming pod");
        if (v != SCHED_YES && !c->arena->failed && sched_filter_cache_give_up(choice->filter_cache, node, c->last_refusal, &of_one))
            continue;
        looked++;
        if (v != SCHED_YES || !advised(c, &one))
            sched_reasons_join(&reasons, &of_one);
        else if (!found++ || better(&one, &best))
            best = one;
    }
    map_done(&all.read, NULL);
    map_done(&all.arenas, free_arena);
    c->reasons = NULL;
    if (found)
        *ret_preemption = (struct sched_preemption){best.node, best.victims, best.count, false};
    else
        explain(c, &reasons, looked + sched_filter_cache_given_up(choice->filter_cache, &reasons), why);
}
