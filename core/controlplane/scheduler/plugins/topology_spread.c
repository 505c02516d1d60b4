/*
 * PodTopologySpread: hard constraints filter, soft ones score; pods with none are spread softly over hosts
 * and zones with those of their service and owner. Source: kubernetes.io, "Pod Topology Spread Constraints".
 */
#include <math.h>

#include "controlplane/scheduler/counts/topology_counts.h"
#include "controlplane/scheduler/plugins/plugins.h"
#include "controlplane/scheduler/plugins/spread_default.h"

/* For pods without constraints of their own. */
struct defaults {
    struct spread_default *by;
    struct sched_state *state;
    bool listed; /* by the profile; else the usual ones */
    size_t count;
    struct sched_spread at[];
};

struct rule {
    const struct sched_spread *spread;
    struct sched_topology_counts *topology_counts;
    bool own; /* the pod counts itself */
    double weight;
};

struct spread_data {
    struct rule *rules;
    size_t count;
    bool all_labels; /* only nodes with the label of each rule take part */
};

static bool has_labels(const struct spread_data *d, const struct sched_node *n)
{
    for (size_t i = 0; d->all_labels && i < d->count; i++)
        if (n->domains[d->rules[i].spread->topology] == SCHED_NO_DOMAIN)
            return false;
    return true;
}

/* Which nodes take part, as counts/scope.h wants it said. Empty: all that have the rule's label. */
static const struct json *scope_rule(const struct sched_cycle *c, const struct spread_data *d, const struct rule *r)
{
    static const char *const choices[] = {"nodeSelector", "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution"};
    struct arena *a = c->arena;
    struct json *rule = json_new(a, JSON_OBJECT);
    const struct json *spec = json_get(c->pod.class->tree, "spec"), *tolerations = json_get(spec, "tolerations");
    for (size_t i = 0; !r->spread->any_affinity && i < sizeof choices / sizeof choices[0]; i++)
        if (json_path(spec, choices[i]))
            json_set_path(a, rule, choices[i], json_clone(a, json_path(spec, choices[i])));
    if (r->spread->honours_taints)
        json_set(a, rule, "tolerations", tolerations ? json_clone(a, tolerations) : json_new(a, JSON_ARRAY));
    for (const struct rule *other = d->rules; d->all_labels && other < d->rules + d->count; other++)
        if (d->count > 1)
            json_append(a, json_array_at(a, rule, "labels"), json_new_cstr(a, c->state->topologies[other->spread->topology].key));
    return rule;
}

struct node_policy { /* shared by the constraints with the same node inclusion policies */
    bool known;
    struct sched_scope_rule *rule; /* NULL: all nodes */
};

/* For scores, hosts are counted each by itself, whatever the policies say. */
static bool rule_init(struct sched_cycle *c, const struct spread_data *d, struct rule *r,
                      struct node_policy *policy, const struct selector *selectors, size_t count)
{
    bool hosts = !r->spread->hard && r->spread->topology == SCHED_HOSTNAME;
    const struct json *nodes = hosts || policy->known ? NULL : scope_rule(c, d, r);
    struct sched_term *terms = arena_zalloc(c->arena, count * sizeof *terms);
    struct sched_query q = {.topology = hosts ? SCHED_BY_NODE : r->spread->topology,
                            .staying = true};
    policy->known |= !hosts;
    if (c->arena->failed ||
        (json_count(nodes) && !(policy->rule = sched_scope_rule_get(c->state, nodes))))
        return false;
    if (!hosts && policy->rule && !(q.scope = sched_scope_get(c->state, policy->rule, q.topology)))
        return false;
    r->own = true;
    for (size_t i = 0; i < count; i++) {
        terms[i].selector = selectors[i];
        r->own = r->own && sched_class_matches(c->pod.class, &selectors[i]);
    }
    if ((q.terms = sched_term_set_get(c->state, c->pod.class, terms, count)))
        r->topology_counts = sched_topology_counts_get(c->state, c->pod.class, r->spread, &q);
    sched_term_set_unref(c->state, q.terms);
    sched_scope_unref(c->state, q.scope);
    return r->topology_counts != NULL;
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
    d->all_labels = !defaults || defaults->listed; /* else hosts without a zone are spread over, too */
    for (size_t i = 0; i < count; i++)
        if (spread[i].hard == hard)
            d->rules[d->count++].spread = &spread[i];
    struct node_policy policies[4] = {0};
    bool ok = true;
    for (struct rule *r = d->rules; ok && r < d->rules + d->count; r++)
        ok = rule_init(p->cycle, d, r,
                       &policies[2 * r->spread->any_affinity + r->spread->honours_taints],
                       defaults ? selectors : &r->spread->selector, defaults ? selector_count : 1);
    for (size_t i = 0; i < sizeof policies / sizeof policies[0]; i++)
        sched_scope_rule_unref(p->cycle->state, policies[i].rule);
    p->cycle->arena->failed |= !ok;
    return ok ? d : NULL;
}

/* ---- hard ---- */

static enum sched_verdict pre_filter(struct sched_part *p)
{
    struct spread_data *d = p->data = data_new(p, true);
    if (p->cycle->arena->failed) {
        sched_reason(p, "out of memory");
        return SCHED_NEVER;
    }
    return d ? SCHED_YES : SCHED_SKIP;
}

static uint32_t domains_of(const struct sched_state *s, const struct rule *r)
{
    const struct sched_scope *scope = r->topology_counts->query.scope;
    return scope ? scope->nodes.domains : (uint32_t)s->topologies[r->spread->topology].domains.count;
}

static int64_t least(const struct sched_state *s, const struct rule *r)
{
    uint32_t domains = domains_of(s, r);
    return domains < r->spread->min_domains ? 0 : sched_domain_counts_min(&r->topology_counts->selected, domains);
}

static int64_t pods_at(const struct rule *r, const struct sched_node *node)
{
    return sched_domain_counts_get(&r->topology_counts->selected, sched_topology_counts_domain(r->topology_counts, node));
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
        if (pods_at(r, node) + r->own - least(p->cycle->state, r) > r->spread->max_skew) {
            sched_reason(p, "node(s) didn't match pod topology spread constraints");
            return SCHED_NO;
        }
    }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct spread_data *d = p->data;
    const struct sched_state *s = p->cycle->state;
    uint64_t digest = 0;
    for (const struct rule *r = d->rules; r < d->rules + d->count; r++) {
        struct sched_domain_counts *t = &r->topology_counts->selected;
        const int64_t numbers[] = {(int64_t)r->topology_counts->id, r->spread->max_skew, r->spread->min_domains, r->own};
        int64_t fewest = least(s, r), alike = fewest ? t->levels[fewest] : domains_of(s, r) - t->domains;
        buf_append(key, numbers, sizeof numbers);
        digest = sched_digest(sched_digest(digest, (uint64_t)fewest), sched_topology_counts_digest(s, r->topology_counts, t));
        if (alike == 1 && s->nominated.count) /* pods nominated for the emptiest domain raise the least */
            digest = sched_digest(sched_digest(digest, t->digest), domains_of(s, r));
    }
    return digest;
}

/* ---- soft ---- */

/* Few domains must not drown in many. Nodes without the label are one domain. */
static double weight_of(const struct spread_data *d, const struct rule *r, struct sched_node *const *nodes, size_t count)
{
    struct sched_domain_counts seen = {0};
    size_t hosts = 0;
    for (size_t i = 0; i < count; i++) {
        if (!has_labels(d, nodes[i]))
            continue;
        uint32_t domain = nodes[i]->domains[r->spread->topology] + 1;
        if (r->spread->topology == SCHED_HOSTNAME)
            hosts++;
        else if (!sched_domain_counts_get(&seen, domain))
            sched_domain_counts_add(&seen, domain, 1);
    }
    double weight = log((double)(hosts + seen.domains) + 2);
    sched_domain_counts_clear(&seen);
    return weight;
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    struct spread_data *d = data_new(p, false);
    if (!d)
        return SCHED_SKIP;
    for (size_t i = 0; i < d->count; i++)
        d->rules[i].weight = weight_of(d, &d->rules[i], nodes, count);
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
        sum += (double)pods_at(r, node) * r->weight + (double)(r->spread->max_skew - 1);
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
    .changes = SCHED_NODE_CHANGED | SCHED_NODE_GONE | SCHED_POD_REMOVED | SCHED_POD_PLACED | SCHED_POD_CHANGED,
    .start = start,
    .stop = stop,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
};
