/* Filtering, scoring, reasons. See cycle.h. */
#include "controlplane/scheduler/cycle.h"

#include <stdlib.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "controlplane/scheduler/filter_cache.h"

enum { ALWAYS_NODES = 100, USUALLY_MOST = 250, LEAST_PERCENT = 5, PREFETCHED_NODES = 12 };
enum { SIEVE_COST = 4 }; /* making a sieve may cost so many times the search that was too long */

/* ---- reasons ---- */

static size_t element_of(struct sched_reasons *r, const char *text)
{
    enum { LAST = SCHED_REASONS - 1, KEPT_BYTES = SCHED_REASON - 8 }; /* of a shortened text */
    size_t unused = r->count < LAST ? r->count : LAST;
    for (size_t i = 0; i < r->count; i++) {
        if (strncmp(r->at[i].text, text, KEPT_BYTES) == 0)
            return i;
        unused = r->at[i].nodes || i == LAST ? unused : i;
    }
    if (unused == r->count)
        r->at[r->count++].nodes = 0;
    str_shorten(r->at[unused].text, SCHED_REASON, unused == LAST ? STR("node(s) had other reasons") : str_of(text));
    return unused;
}

void sched_reasons_add(struct sched_reasons *r, const char *text, size_t nodes)
{
    if (nodes)
        r->at[element_of(r, text)].nodes += (unsigned)nodes;
}

void sched_reasons_note(struct sched_reasons *r, const char *text)
{
    size_t i = element_of(r, text);
    r->at[i].nodes += !(r->said >> i & 1);
    r->said |= 1u << i;
}

void sched_reasons_join(struct sched_reasons *to, const struct sched_reasons *more)
{
    for (size_t i = 0; i < more->count; i++)
        sched_reasons_add(to, more->at[i].text, more->at[i].nodes);
}

void sched_reason(struct sched_part *p, const char *text)
{
    if (p->cycle->reasons)
        sched_reasons_note(p->cycle->reasons, text);
}

enum sched_verdict sched_error(struct sched_part *p, const char *text)
{
    struct sched_cycle *c = p->cycle;
    if (!c->error)
        c->error = arena_printf(c->arena, "running \"%s\" filter plugin: %s", p->plugin->name, text);
    sched_reason(p, text); /* preemption only skips the node */
    return SCHED_NEVER;
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void sched_explain(const struct sched_cycle *c, const struct sched_reasons *r, size_t nodes, struct buf *out)
{
    char lines[SCHED_REASONS][SCHED_REASON + 24], *sorted[SCHED_REASONS];
    if (nodes == 0) {
        buf_puts(out, "no nodes available to schedule pods");
        return;
    }
    buf_printf(out, "0/%zu nodes are available:", nodes);
    if (c->refused)
        buf_printf(out, " %s", c->refused);
    for (size_t i = 0; i < r->count; i++) {
        STR_MUST_FORMAT(lines[i], sizeof lines[i], "%u %s", r->at[i].nodes, r->at[i].text);
        sorted[i] = lines[i];
    }
    qsort(sorted, r->count, sizeof sorted[0], by_text);
    for (size_t i = 0; !c->refused && i < r->count; i++)
        buf_printf(out, "%s %s", i ? "," : "", sorted[i]);
    buf_putc(out, '.');
}

/* ---- the cycle ---- */

void sched_cycle_init(struct sched_cycle *c, const struct sched_profile *profile, struct sched_state *state,
                      const struct sched_pod *pod, struct arena *arena)
{
    *c = (struct sched_cycle){.state = state, .pod = *pod, .arena = arena, .part_count = profile->count};
    c->percent = profile->percent;
    c->asked = profile->count;
    for (size_t i = 0; i < profile->count; i++)
        c->parts[i] = (struct sched_part){.plugin = profile->at[i].plugin,
                                          .self = profile->at[i].self,
                                          .args = profile->at[i].args,
                                          .weight = profile->at[i].weight,
                                          .cycle = c};
}

static uint32_t bit_of(const struct sched_part *p)
{
    return 1u << (p - p->cycle->parts);
}

void sched_narrow(struct sched_part *p, const struct str *names, size_t count, const char *reason)
{
    struct sched_cycle *c = p->cycle;
    size_t kept = 0;
    struct sched_node **only = arena_alloc(c->arena, (count + 1) * sizeof *only);
    if (!only)
        return; /* the arena says so; the filter refuses the others too */
    for (size_t i = 0; i < count; i++) {
        struct sched_node *n = map_get(&c->state->nodes, names[i]);
        bool there = n && n->known && !c->narrowed_by;
        for (size_t k = 0; n && !there && k < c->only_count; k++)
            there = c->only[k] == n;
        for (size_t k = 0; there && k < kept; k++)
            there = only[k] != n;
        if (there)
            only[kept++] = n;
    }
    c->only = only;
    c->only_count = kept;
    c->narrowed_for = c->narrowed_by ? NULL : reason;
    c->narrowed_by |= bit_of(p);
}

static enum sched_verdict pre_filter(struct sched_cycle *c)
{
    struct sched_reasons own, *before = c->reasons;
    enum sched_verdict v = SCHED_YES;
    sched_reasons_init(&own);
    c->reasons = &own;
    for (size_t i = 0; i < c->part_count && (v == SCHED_YES || v == SCHED_SKIP); i++) {
        struct sched_part *p = &c->parts[i];
        v = p->plugin->pre_filter ? p->plugin->pre_filter(p) : SCHED_YES;
        p->skipped = v == SCHED_SKIP;
        p->filters = !p->skipped && p->plugin->filter;
        if (v == SCHED_NO || v == SCHED_NEVER) {
            c->refused_by |= bit_of(p);
            c->refused = arena_strdup(c->arena, own.count ? own.at[0].text : "refused");
        }
    }
    c->reasons = before;
    return v == SCHED_SKIP ? SCHED_YES : v;
}

static void split_filters(struct sched_cycle *c)
{
    size_t i = 0;
    while (i < c->part_count && (c->parts[i].plugin->local || !c->parts[i].plugin->filter))
        i++;
    c->local_end = i;
    while (i < c->part_count && !c->parts[i].filters)
        i++;
    c->shared_from = i;
}

static enum sched_verdict filter(struct sched_cycle *c, const struct sched_node *node, size_t from, size_t end)
{
    for (size_t i = from; i < end; i++) {
        struct sched_part *p = &c->parts[i];
        enum sched_verdict v = p->filters ? p->plugin->filter(p, node) : SCHED_YES;
        if (v != SCHED_YES) {
            c->refused_by |= bit_of(p);
            c->last_refusal = i;
            p->refusals++;
            return v;
        }
    }
    return SCHED_YES;
}

enum sched_verdict sched_fits(struct sched_cycle *c, struct sched_node *node)
{
    struct sched_nominated *m;
    enum sched_verdict v = SCHED_YES;
    size_t added = 0, removed = 0;
    LIST_EACH(m, &node->nominated, link)
    {
        if (m->class->priority < c->pod.class->priority || cstr_eq(m->uid, c->pod.uid))
            continue;
        if (sched_state_pretend(m->class, node, 1, false) < 0)
            break;
        added++;
    }
    if (added) {
        v = filter(c, node, 0, c->asked);
        LIST_EACH(m, &node->nominated, link)
        {
            if (removed == added)
                break;
            if (m->class->priority < c->pod.class->priority || cstr_eq(m->uid, c->pod.uid))
                continue;
            int rc = sched_state_pretend(m->class, node, -1, false);
            ASSERT(rc == 0);
            removed++;
        }
    }
    /* Those pods may never come: the pod must fit without them too (it may want to be near them). */
    return v == SCHED_YES ? filter(c, node, 0, c->asked) : v;
}

/* As sched_fits for a node that is as the state has it, not as preemption pretends. */
static enum sched_verdict fits_now(struct sched_cycle *c, struct sched_node *node)
{
    enum sched_verdict v;
    if (!list_empty(&node->nominated)) {
        v = sched_fits(c, node);
        sched_state_settle(node);
        return v;
    }
    if (node->memo.class != c->pod.class->id) {
        if ((v = filter(c, node, 0, c->local_end)) != SCHED_YES)
            return v;
        node->memo = (struct sched_memo){c->pod.class->id, -1};
    }
    return filter(c, node, c->shared_from, c->part_count);
}

/* ---- extenders ---- */

struct sched_opinion *sched_opinion(struct sched_advice *a, const struct sched_node *node)
{
    struct sched_opinion *o = map_get(&a->by_node, str_of(node->name));
    if (o)
        return o;
    o = arena_zalloc(&a->arena, sizeof *o);
    if (!o || !(o->node = arena_strdup(&a->arena, node->name)) || map_set(&a->by_node, str_of(o->node), o, NULL) < 0) {
        a->arena.failed = true;
        return NULL;
    }
    list_push_back(&a->opinions, &o->link);
    return o;
}

static bool nodes_are(const struct sched_cycle *c, enum sched_question state)
{
    return c->advice && c->advice->nodes == state;
}

static void ask_about(struct sched_advice *a, const struct sched_node *node)
{
    struct sched_opinion *o = sched_opinion(a, node);
    if (o)
        o->fits = true;
    a->nodes = SCHED_ASKING;
}

/* The plugins' verdict, then the extenders'. */
static enum sched_verdict judge(struct sched_cycle *c, struct sched_node *node)
{
    if (c->reasons)
        c->reasons->said = 0;
    enum sched_verdict v = fits_now(c, node);
    if (v != SCHED_YES || !nodes_are(c, SCHED_ANSWERED))
        return v;
    const struct sched_opinion *o = map_get(&c->advice->by_node, str_of(node->name));
    if (o && o->fits)
        return SCHED_YES;
    c->advice->refused = true;
    if (o && c->reasons)
        sched_reasons_add(c->reasons, o->reason ? o->reason : "node(s) were rejected by an extender", 1);
    return SCHED_NEVER;
}

/* ---- scores ---- */

void sched_normalise(int64_t *scores, size_t count, bool lower_is_better)
{
    int64_t top = 0;
    for (size_t i = 0; i < count; i++)
        top = scores[i] > top ? scores[i] : top;
    for (size_t i = 0; i < count; i++) {
        int64_t v = top ? scores[i] * SCHED_SCORE_MAX / top : 0;
        scores[i] = lower_is_better ? SCHED_SCORE_MAX - v : v;
    }
}

static void add_scores(struct sched_part *p, struct sched_node *const *nodes, size_t count, int64_t *scores,
                       int64_t *totals)
{
    for (size_t i = 0; i < count; i++)
        scores[i] = p->plugin->score(p, nodes[i]);
    if (p->plugin->normalise)
        p->plugin->normalise(p, nodes, scores, count);
    for (size_t i = 0; i < count; i++)
        totals[i] += scores[i] * p->weight;
}

static int64_t local_score(struct sched_part *const *parts, size_t count, struct sched_node *node, uint64_t class)
{
    int64_t sum = 0;
    if (node->memo.class == class && node->memo.score >= 0)
        return node->memo.score;
    for (size_t i = 0; i < count; i++)
        sum += parts[i]->plugin->score(parts[i], node) * parts[i]->weight;
    if (node->memo.class == class)
        node->memo.score = sum;
    return sum;
}

/* Of equals the one with fewer pods, then the first. */
static struct sched_node *best_of(struct sched_cycle *c, struct sched_node *const *nodes, size_t count)
{
    int64_t *totals = arena_zalloc(c->arena, count * sizeof *totals);
    int64_t *scores = arena_alloc(c->arena, count * sizeof *scores);
    struct sched_part *local[SCHED_PLUGINS];
    size_t best = 0, local_count = 0;
    if (count == 1 || !totals || !scores)
        return nodes[0];
    for (size_t i = 0; i < c->part_count; i++) {
        struct sched_part *p = &c->parts[i];
        p->scores = p->plugin->score && p->weight &&
                    (!p->plugin->pre_score || p->plugin->pre_score(p, nodes, count) != SCHED_SKIP);
        /* The devices behind an extended resource can be shared by nodes, so its score is not local. */
        if (p->scores && p->plugin->local && !p->plugin->normalise && !c->pod.class->requests.extended_count)
            local[local_count++] = p;
        else if (p->scores)
            add_scores(p, nodes, count, scores, totals);
    }
    for (size_t i = 0; i < count; i++)
        totals[i] += local_score(local, local_count, nodes[i], c->pod.class->id);
    for (size_t i = 0; i < count && nodes_are(c, SCHED_ANSWERED); i++)
        totals[i] += sched_opinion(c->advice, nodes[i])->score;
    for (size_t i = 1; i < count; i++)
        if (totals[i] > totals[best] ||
            (totals[i] == totals[best] && nodes[i]->requested.pods < nodes[best]->requested.pods))
            best = i;
    return nodes[best];
}

/* ---- the choice ---- */

static size_t enough(size_t nodes, size_t percent)
{
    size_t usual = nodes * (nodes / 125 < 50 - LEAST_PERCENT ? 50 - nodes / 125 : LEAST_PERCENT) / 100;
    size_t n = percent ? nodes * percent / 100 : usual < USUALLY_MOST ? usual : USUALLY_MOST;
    return nodes < ALWAYS_NODES ? nodes : n < ALWAYS_NODES ? ALWAYS_NODES : n;
}

static void name_narrowing(const struct sched_cycle *c, size_t left_out, struct sched_reasons *r)
{
    char text[SCHED_REASON] = "node(s) didn't satisfy plugin(s) [";
    const char *space = "";
    for (size_t i = 0; i < c->part_count; i++)
        if (c->narrowed_by & 1u << i) {
            str_shorten_append(text, sizeof text, "%s%s", space, c->parts[i].plugin->name);
            space = " ";
        }
    str_shorten_append(text, sizeof text, "]");
    sched_reasons_add(r, c->narrowed_for ? c->narrowed_for : text, left_out);
}

/* The array doubles at each power of two. */
static void add_hopeful(struct sched_cycle *c, struct sched_choice *choice, struct sched_node *node)
{
    size_t count = choice->hopeful_count;
    if (!(count & (count - 1))) {
        struct sched_node **more = arena_alloc(c->arena, (2 * count + 1) * sizeof *more);
        if (!more)
            return;
        choice->hopeful = count ? memcpy(more, choice->hopeful, count * sizeof *more) : more;
    }
    choice->hopeful[choice->hopeful_count++] = node;
}

static void prefetch(const struct sched_node *n)
{
    __builtin_prefetch(&n->memo);
    __builtin_prefetch(&n->requested.pods);
}

/* How many nodes it has looked at. */
static size_t search(struct sched_cycle *c, struct sched_node **fit, size_t *ret_count, struct sched_choice *choice)
{
    struct sched_state *s = c->state;
    struct sched_filter_cache *filter_cache = choice->filter_cache;
    size_t total = filter_cache ? sched_filter_cache_count(filter_cache, SCHED_PASSED) : c->narrowed_by ? c->only_count : s->known_count;
    size_t wanted = enough(s->known_count, c->percent), count = 0, seen = 0;
    choice->hopeful_count = choice->reasons.count = 0;
    c->reasons = &choice->reasons;
    for (; seen < total && count < wanted && !c->error; seen++) {
        s->next_node = s->next_node < s->known_count ? s->next_node : 0;
        struct sched_node *n = filter_cache            ? sched_filter_cache_next(filter_cache, SCHED_PASSED)
                               : c->narrowed_by ? c->only[seen]
                                                : s->known[s->next_node++];
        if (s->next_node + PREFETCHED_NODES < s->known_count)
            prefetch(s->known[s->next_node + PREFETCHED_NODES]);
        enum sched_verdict v = judge(c, n);
        if (v == SCHED_YES) {
            fit[count++] = n;
            c->reasons = NULL;
        } else if (v == SCHED_NO && !count) {
            add_hopeful(c, choice, n);
        }
    }
    c->reasons = NULL;
    *ret_count = count;
    return seen;
}

static size_t find(struct sched_cycle *c, struct sched_node **fit, struct sched_choice *choice)
{
    size_t count, nodes = c->state->known_count;
    choice->filter_cache = c->narrowed_by ? NULL : sched_filter_cache_find(c);
    bool long_search = search(c, fit, &count, choice) * SIEVE_COST >= nodes && !c->narrowed_by && !c->error;
    struct sched_filter_cache *better = long_search ? sched_filter_cache_new(c, choice->filter_cache, count) : NULL;
    if (better && !count) {
        choice->filter_cache = better;
        search(c, fit, &count, choice);
    }
    if (count)
        return count;
    sched_filter_cache_refusals(choice->filter_cache, c, &choice->reasons);
    c->refused_by |= c->narrowed_by;
    if (c->narrowed_by)
        name_narrowing(c, nodes - c->only_count, &choice->reasons);
    return 0;
}

/* The extenders were asked about some nodes: no other can pass. */
static size_t find_advised(struct sched_cycle *c, struct sched_node **fit)
{
    const struct sched_opinion *o;
    size_t count = 0, most = enough(c->state->known_count, c->percent);
    LIST_EACH(o, &c->advice->opinions, link)
    {
        struct sched_node *n = map_get(&c->state->nodes, str_of(o->node));
        if (count < most && n && n->known && judge(c, n) == SCHED_YES)
            fit[count++] = n;
    }
    return count;
}

void sched_choose(struct sched_cycle *c, const char *nominated, struct sched_choice *ret_choice)
{
    struct sched_state *s = c->state;
    memset(ret_choice, 0, offsetof(struct sched_choice, reasons));
    sched_reasons_init(&ret_choice->reasons);
    if (s->known_count == 0 || pre_filter(c) != SCHED_YES)
        return;
    split_filters(c);
    struct sched_node **fit = arena_alloc(c->arena, enough(s->known_count, c->percent) * sizeof *fit);
    if (!fit)
        return;
    struct sched_node *n = nominated && nominated[0] ? map_get(&s->nodes, str_of(nominated)) : NULL;
    bool asks = nodes_are(c, SCHED_TO_ASK);
    enum sched_verdict v = n && n->known ? judge(c, n) : SCHED_NEVER;
    ret_choice->awaited = v == SCHED_NO ? n : NULL;
    if (v == SCHED_YES) {
        if (!asks) {
            ret_choice->node = n;
            return;
        }
        ask_about(c->advice, n);
    }
    size_t count = nodes_are(c, SCHED_ANSWERED) ? find_advised(c, fit) : 0;
    if (!count)
        count = find(c, fit, ret_choice);
    if (c->error)
        return;
    for (size_t i = 0; asks && i < count; i++)
        ask_about(c->advice, fit[i]);
    if (count && !asks)
        ret_choice->node = best_of(c, fit, count);
}

void sched_post_filter(struct sched_cycle *c)
{
    for (struct sched_part *p = c->parts; p < c->parts + c->part_count && !c->refused; p++)
        if (p->plugin->post_filter && c->refused_by & bit_of(p))
            p->plugin->post_filter(p);
}
