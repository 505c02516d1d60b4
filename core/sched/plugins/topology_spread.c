/*
 * PodTopologySpread: hard constraints filter, soft ones score; pods with none are spread softly over hosts
 * and zones with those of their service and owner. Source: kubernetes.io, "Pod Topology Spread Constraints".
 */
#include <math.h>

#include "sched/census.h"
#include "sched/plugins/plugins.h"
#include "sched/plugins/spread_default.h"

/* For pods without constraints of their own. */
struct defaults {
    struct spread_default *by;
    struct sched_state *state;
    bool listed; /* by the profile; else the usual ones */
    size_t count;
    struct sched_spread at[];
};

struct rule {
    const struct selector *selectors; /* all must match */
    size_t selector_count;
    const struct sched_spread *spread;
    int32_t *counts; /* pods by domain; for scores of hosts by node */
    bool *present;   /* domain: some node that counts has it */
    uint32_t domains;
    int64_t least; /* of the counts that are present; -1: to be found again */
    bool own;      /* the pod counts itself */
    double weight;
};

struct spread_data {
    struct rule *rules;
    size_t count;
    bool all_labels;     /* only nodes with the label of each rule take part */
    bool selective;      /* the pod chooses among nodes */
    const struct json *spec;
};

static bool matches(const struct rule *r, const struct sched_class *class)
{
    for (size_t i = 0; i < r->selector_count; i++)
        if (!selector_matches(&r->selectors[i], class->labels))
            return false;
    return true;
}

static bool has_labels(const struct spread_data *d, const struct sched_node *n)
{
    for (size_t i = 0; d->all_labels && i < d->count; i++)
        if (n->domains[d->rules[i].spread->topology] == SCHED_NO_DOMAIN)
            return false;
    return true;
}

/* Whether pods of the node count for a rule: node inclusion policies (KEP-3094). */
static bool included(const struct spread_data *d, const struct rule *r, const struct sched_node *n)
{
    return (r->spread->any_affinity || !d->selective || sched_selects_node(d->spec, n)) &&
           (!r->spread->honours_taints || !sched_untolerated(d->spec, n));
}

/* Whether no node is left out of a rule, so that none need be looked at. */
static bool all_count(const struct sched_state *s, const struct spread_data *d, const struct rule *r)
{
    for (size_t i = 0; d->all_labels && i < d->count; i++)
        if (s->topologies[d->rules[i].spread->topology].nodes != s->known_count)
            return false;
    return (r->spread->any_affinity || !d->selective) && !r->spread->honours_taints;
}

/* Hosts (SCHED_BY_NODE) are counted each by itself, whatever the policies say. */
static void count_pods(const struct sched_cycle *c, const struct spread_data *d, struct rule *r, uint32_t topology)
{
    struct sched_class *class;
    const struct sched_share *share;
    bool all = topology == SCHED_BY_NODE || all_count(c->state, d, r);
    LIST_EACH(class, &c->pod.class->namespace->classes, link)
    {
        if (list_empty(&class->shares) || !matches(r, class))
            continue;
        if (all) {
            sched_census_add(c->state, class, topology, true, r->counts);
            continue;
        }
        LIST_EACH(share, &class->shares, class_link)
            if (share->node->known && has_labels(d, share->node) && included(d, r, share->node))
                r->counts[share->node->domains[topology]] += (int32_t)(share->count - share->ending);
    }
}

static int rule_init(struct sched_cycle *c, struct rule *r, const struct sched_spread *spread)
{
    r->spread = spread;
    r->selectors = &spread->selector;
    r->selector_count = 1;
    r->domains = c->state->topologies[spread->topology].top;
    r->counts = arena_zalloc(c->arena, r->domains * sizeof *r->counts);
    r->present = arena_zalloc(c->arena, r->domains * sizeof *r->present);
    return r->counts && r->present ? 0 : -E_NOMEM;
}

/* The pod's constraints of one kind, or else the profile's. NULL: none, or the arena has failed. */
static struct spread_data *data_new(struct sched_part *p, bool hard)
{
    const struct sched_class *class = p->cycle->pod.class;
    const struct defaults *defaults = class->spread_count ? NULL : p->self;
    const struct sched_spread *spread = defaults ? defaults->at : class->spread;
    const struct selector *selectors = NULL;
    size_t count = defaults ? defaults->count : class->spread_count, wanted = 0, selector_count = 0;
    for (size_t i = 0; i < count; i++)
        wanted += spread[i].hard == hard;
    if (!wanted || (defaults && !(selector_count = spread_default_selectors(defaults->by, class, &selectors))))
        return NULL;
    struct spread_data *d = arena_zalloc(p->cycle->arena, sizeof *d);
    if (!d || !(d->rules = arena_zalloc(p->cycle->arena, wanted * sizeof *d->rules)))
        return NULL;
    d->spec = json_get(class->tree, "spec");
    d->selective = json_get(d->spec, "nodeSelector") || json_path(d->spec, "affinity.nodeAffinity");
    d->all_labels = !defaults || defaults->listed; /* else hosts without a zone are spread over, too */
    for (size_t i = 0; i < count; i++) {
        if (spread[i].hard != hard)
            continue;
        struct rule *r = &d->rules[d->count++];
        if (rule_init(p->cycle, r, &spread[i]) < 0)
            return NULL;
        if (defaults) {
            r->selectors = selectors;
            r->selector_count = selector_count;
        }
    }
    return d;
}

/* ---- hard ---- */

static void find_domains(const struct sched_state *s, const struct spread_data *d, struct rule *r)
{
    const struct sched_topology *t = &s->topologies[r->spread->topology];
    if (all_count(s, d, r) && t->domains.count + t->unused_count + 1 == t->top) {
        memset(r->present + 1, true, t->top - 1);
        for (uint32_t i = 0; i < t->unused_count; i++)
            r->present[t->unused[i]] = false;
        return;
    }
    for (size_t i = 0; i < s->known_count; i++)
        if (has_labels(d, s->known[i]) && included(d, r, s->known[i]))
            r->present[s->known[i]->domains[r->spread->topology]] = true;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    struct spread_data *d = p->data = data_new(p, true);
    if (p->cycle->arena->failed) {
        sched_reason(p, "out of memory");
        return SCHED_NEVER;
    }
    for (size_t k = 0; d && k < d->count; k++) {
        struct rule *r = &d->rules[k];
        find_domains(p->cycle->state, d, r);
        count_pods(p->cycle, d, r, r->spread->topology);
        r->own = matches(r, p->cycle->pod.class);
        r->least = -1;
    }
    return d ? SCHED_YES : SCHED_SKIP;
}

static int64_t least(struct rule *r)
{
    int64_t domains = 0, min = INT64_MAX;
    if (r->least >= 0)
        return r->least;
    for (uint32_t i = 0; i < r->domains; i++)
        if (r->present[i]) {
            domains++;
            min = r->counts[i] < min ? r->counts[i] : min;
        }
    r->least = domains < r->spread->min_domains || min < 0 ? 0 : min;
    return r->least;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    struct spread_data *d = p->data;
    for (size_t i = 0; i < d->count; i++) {
        struct rule *r = &d->rules[i];
        uint32_t domain = node->domains[r->spread->topology];
        if (domain == SCHED_NO_DOMAIN) {
            sched_reason(p, "node(s) didn't match pod topology spread constraints (missing required label)");
            return SCHED_NEVER;
        }
        if (r->counts[domain] + r->own - least(r) > r->spread->max_skew) {
            sched_reason(p, "node(s) didn't match pod topology spread constraints");
            return SCHED_NO;
        }
    }
    return SCHED_YES;
}

static void moved(struct sched_part *p, const struct sched_class *class, const struct sched_node *node, int by,
                  bool ending)
{
    struct spread_data *d = p->data;
    if (ending || class->namespace != p->cycle->pod.class->namespace || !has_labels(d, node))
        return;
    for (size_t i = 0; i < d->count; i++) {
        struct rule *r = &d->rules[i];
        if (!matches(r, class) || !included(d, r, node))
            continue;
        r->counts[node->domains[r->spread->topology]] += by;
        r->least = -1;
    }
}

/* ---- soft ---- */

static int prepare_soft(struct sched_part *p, struct spread_data *d, struct rule *r,
                        struct sched_node *const *nodes, size_t count)
{
    size_t size = 0;
    bool hosts = r->spread->topology == SCHED_HOSTNAME;
    if (hosts)
        r->counts = arena_zalloc(p->cycle->arena, p->cycle->state->known_count * sizeof *r->counts);
    if (!r->counts)
        return -E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        uint32_t domain = nodes[i]->domains[r->spread->topology];
        if (!has_labels(d, nodes[i]))
            continue;
        size += hosts || !r->present[domain];
        r->present[domain] = true;
    }
    r->weight = log((double)size + 2); /* few domains must not drown in many */
    count_pods(p->cycle, d, r, hosts ? SCHED_BY_NODE : r->spread->topology);
    return 0;
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    struct spread_data *d = data_new(p, false);
    if (!d)
        return SCHED_SKIP;
    for (size_t i = 0; i < d->count; i++)
        if (prepare_soft(p, d, &d->rules[i], nodes, count) < 0)
            return SCHED_SKIP;
    p->data = d;
    return SCHED_YES;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct spread_data *d = p->data;
    double sum = 0;
    if (!has_labels(d, node))
        return -1;
    for (size_t i = 0; i < d->count; i++) {
        const struct rule *r = &d->rules[i];
        uint32_t domain = node->domains[r->spread->topology];
        if (domain == SCHED_NO_DOMAIN)
            continue;
        int32_t pods = r->counts[r->spread->topology == SCHED_HOSTNAME ? node->index : domain];
        sum += pods * r->weight + (double)(r->spread->max_skew - 1);
    }
    return (int64_t)round(sum);
}

static void normalise(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores, size_t count)
{
    int64_t min = INT64_MAX, max = 0;
    (void)p, (void)nodes;
    for (size_t i = 0; i < count; i++) {
        if (scores[i] < 0)
            continue; /* takes no part */
        min = scores[i] < min ? scores[i] : min;
        max = scores[i] > max ? scores[i] : max;
    }
    for (size_t i = 0; i < count; i++)
        scores[i] = scores[i] < 0 ? 0 : max == 0 ? SCHED_SCORE_MAX : SCHED_SCORE_MAX * (max + min - scores[i]) / max;
}

/* ---- life ---- */

static void stop(void *self)
{
    struct defaults *d = self;
    if (!d)
        return;
    while (d->listed && d->count)
        sched_topology_unref(d->state, d->at[--d->count].topology);
    spread_default_free(d->by);
    mem_free(d);
}

static int start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    static const struct sched_spread usual[] = {{.topology = SCHED_HOSTNAME, .max_skew = 3},
                                                {.topology = SCHED_ZONE, .max_skew = 5}};
    const struct json *list = json_get(args, "defaultConstraints");
    if (!host->caches)
        return 0;
    struct defaults *d = mem_zalloc(sizeof *d + sizeof usual + json_count(list) * sizeof usual[0]);
    if (!d)
        return err_set(err, E_NOMEM, "out of memory");
    d->state = host->state;
    d->listed = cstr_eq(json_path_cstr(args, "defaultingType"), "List");
    for (; !d->listed && d->count < sizeof usual / sizeof usual[0]; d->count++)
        d->at[d->count] = usual[d->count];
    int rc = spread_default_new(host->caches, &d->by);
    for (const struct json *c = json_first(list); rc == 0 && d->listed && c; c = c->next)
        if ((rc = sched_spread_read(d->state, c, &d->at[d->count])) == 0)
            d->count++;
    if (rc < 0) {
        stop(d);
        return err_set(err, -rc, "%s", err_text(rc));
    }
    *ret_self = d;
    return 0;
}

const struct sched_plugin sched_topology_spread = {
    .name = "PodTopologySpread",
    .weight = 2,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED | SCHED_POD_PLACED | SCHED_POD_CHANGED,
    .start = start,
    .stop = stop,
    .pre_filter = pre_filter,
    .filter = filter,
    .moved = moved,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
};
