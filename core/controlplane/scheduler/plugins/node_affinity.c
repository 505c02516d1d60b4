/* NodeAffinity: spec.nodeSelector and nodeAffinity terms. Source: kubernetes.io, "Assigning Pods
 * to Nodes". */
#include "lib/codec/node_selector.h"
#include "controlplane/scheduler/plugins/plugins.h"

static const struct json *required(const struct json *spec)
{
    return json_path(spec, "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
}

bool sched_selects_node(const struct json *spec, const struct sched_node *node)
{
    CLEANUP_JSON_INDEX struct json_index labels = json_index_of(node->labels);
    for (struct json *m = json_first(json_get(spec, "nodeSelector")); m; m = m->next) {
        const struct json *has = json_index_get(&labels, m->key);
        if (!has || !str_eq(json_str(has), json_str(m)))
            return false;
    }
    const struct json *terms = required(spec);
    return json_absent(terms) || node_selector_matches(terms, node->name, node->labels);
}

/* The names of which the node's must be one, when a term says so. */
static const struct json *names_of(const struct json *t)
{
    for (struct json *r = json_first(json_get(t, "matchFields")); r; r = r->next)
        if (cstr_eq(json_path_cstr(r, "key"), "metadata.name") && cstr_eq(json_path_cstr(r, "operator"), "In"))
            return json_get(r, "values");
    return NULL;
}

/* Pods of a DaemonSet name their node: no other is worth a look. */
static void narrow(struct sched_part *p, const struct json *terms)
{
    size_t count = 0;
    for (struct json *t = json_first(terms); t; t = t->next) {
        const struct json *names = names_of(t);
        if (!names)
            return;
        count += json_count(names);
    }
    struct str *all = arena_alloc(p->cycle->arena, (count + 1) * sizeof *all);
    if (!all)
        return;
    count = 0;
    for (struct json *t = json_first(terms); t; t = t->next)
        for (struct json *n = json_first(names_of(t)); n; n = n->next)
            all[count++] = json_str(n);
    sched_narrow(p, all, count, NULL);
}

static const struct json *spec_of(const struct sched_class *c)
{
    return json_get(c->tree, "spec");
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *spec = spec_of(p->cycle->pod.class), *r = required(spec);
    if (json_absent(r) && json_count(json_get(spec, "nodeSelector")) == 0)
        return SCHED_SKIP;
    if (json_count(json_get(r, "nodeSelectorTerms")))
        narrow(p, json_get(r, "nodeSelectorTerms"));
    return SCHED_YES;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    if (sched_selects_node(spec_of(p->cycle->pod.class), node))
        return SCHED_YES;
    sched_reason(p, "node(s) didn't match Pod's node affinity/selector");
    return SCHED_NEVER;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    sched_basis_member(p, "spec.nodeSelector", key);
    sched_basis_member(p, "spec.affinity.nodeAffinity", key);
    return 0;
}

static const struct json *preferred(const struct sched_part *p)
{
    return json_path(spec_of(p->cycle->pod.class),
                     "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution");
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    (void)nodes, (void)count;
    return json_count(preferred(p)) ? SCHED_YES : SCHED_SKIP;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    CLEANUP_JSON_INDEX struct json_index labels = json_index_of(node->labels);
    int64_t sum = 0;
    for (struct json *t = json_first(preferred(p)); t; t = t->next)
        if (node_selector_term(json_get(t, "preference"), node->name, &labels))
            sum += json_path_i64(t, "weight", 0);
    return sum;
}

static void normalise(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores, size_t count)
{
    (void)p, (void)nodes;
    sched_normalise(scores, count, false);
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->change != SCHED_NODE_CHANGED || sched_selects_node(spec_of(waiting), event->node);
}

const struct sched_plugin sched_node_affinity = {
    .name = "NodeAffinity",
    .local = true,
    .weight = 2,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_CHANGED,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
    .helps = helps,
};
