/* See scope.h. */
#include "controlplane/scheduler/counts/scope.h"

#include "controlplane/scheduler/plugins/plugins.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

enum { UNUSED_KEPT = 16 };

struct verdict {
    uint64_t node_version;
    bool eligible;
};

struct sched_scope_rule {
    uint32_t refs;
    struct arena arena;
    struct str key;
    const struct json *spec;
    struct tolerations tolerations;
    struct map scopes;        /* by topology; a scope whose counts have failed is replaced here */
    struct verdict *verdicts; /* by the node's index; only for several scopes */
    size_t verdict_count;
};

struct sched_scope_rule *sched_scope_rule_get(struct sched_state *s, const struct json *spec)
{
    struct buf key CLEANUP_BUF = {.max_bytes = LIMIT_REQUEST_ARENA};
    json_write(&key, spec);
    if (key.failed)
        return NULL;
    struct sched_scope_rule *rule = map_get(&s->scope_rules, buf_str(&key));
    if (rule) {
        rule->refs++;
        return rule;
    }
    if (!(rule = mem_zalloc(sizeof *rule)))
        return NULL;
    rule->refs = 1;
    arena_init(&rule->arena, LIMIT_REQUEST_ARENA);
    rule->key = arena_str(&rule->arena, buf_str(&key));
    rule->spec = json_clone(&rule->arena, spec);
    rule->tolerations.list = json_get(rule->spec, "tolerations");
    if (!rule->arena.failed && map_set(&s->scope_rules, rule->key, rule, NULL) == 0)
        return rule;
    sched_scope_rule_unref(s, rule);
    return NULL;
}

void sched_scope_rule_unref(struct sched_state *s, struct sched_scope_rule *rule)
{
    if (!rule || --rule->refs)
        return;
    map_remove(&s->scope_rules, rule->key);
    map_done(&rule->scopes, NULL);
    mem_free(rule->verdicts);
    tolerations_done(&rule->tolerations);
    arena_done(&rule->arena);
    mem_free(rule);
}

static bool is_eligible(struct sched_scope_rule *rule, const struct sched_node *node)
{
    CLEANUP_JSON_INDEX struct json_index labels = json_index_of(node->labels);
    for (const struct json *key = json_first(json_get(rule->spec, "labels")); key; key = key->next)
        if (!json_index_get(&labels, json_str(key)))
            return false;
    return sched_selects_node(rule->spec, node) &&
           !(rule->tolerations.list && sched_untolerated(&rule->tolerations, node));
}

/* NULL: out of memory. */
static struct verdict *verdict_at(struct sched_scope_rule *rule, size_t index)
{
    if (index >= rule->verdict_count) {
        const size_t count = 2 * index + 1;
        struct verdict *more = mem_realloc(rule->verdicts, count * sizeof *more);
        if (!more)
            return NULL;
        memset(more + rule->verdict_count, 0, (count - rule->verdict_count) * sizeof *more);
        rule->verdicts = more;
        rule->verdict_count = count;
    }
    return &rule->verdicts[index];
}

bool sched_scope_has(const struct sched_scope *scope, const struct sched_node *node)
{
    struct sched_scope_rule *rule = scope->rule;
    struct verdict *v =
        node->known && rule->scopes.count > 1 ? verdict_at(rule, node->index) : NULL;
    if (v && v->node_version != node->version)
        *v = (struct verdict){node->version, is_eligible(rule, node)};
    return v ? v->eligible : is_eligible(rule, node);
}

static void count(struct sched_scope *scope, const struct sched_node *node, int by)
{
    if (sched_scope_has(scope, node))
        sched_domain_counts_add(&scope->nodes, node->domains[scope->topology], by);
}

void sched_scopes_node(struct sched_state *s, const struct sched_node *node, int by)
{
    struct sched_scope *scope;
    LIST_EACH (scope, &s->scopes, link)
        count(scope, node, by);
}

void sched_scopes_trim(struct sched_state *s, size_t kept)
{
    struct sched_scope *scope, *next;
    size_t unused = 0;
    LIST_EACH_SAFE (scope, next, &s->unused_scopes, unused) {
        const struct str key = str_make(&scope->topology, sizeof scope->topology);
        if (++unused <= kept)
            continue;
        if (map_get(&scope->rule->scopes, key) == scope)
            map_remove(&scope->rule->scopes, key);
        list_remove(&scope->unused);
        list_remove(&scope->link);
        sched_topology_unref(s, scope->topology);
        sched_domain_counts_clear(&scope->nodes);
        sched_scope_rule_unref(s, scope->rule);
        mem_free(scope);
    }
}

void sched_scope_unref(struct sched_state *s, struct sched_scope *scope)
{
    if (!scope || --scope->refs)
        return;
    list_push_front(&s->unused_scopes, &scope->unused);
    sched_scopes_trim(s, UNUSED_KEPT);
}

struct sched_scope *sched_scope_get(struct sched_state *s, struct sched_scope_rule *rule,
                                    uint32_t topology)
{
    const struct str key = str_make(&topology, sizeof topology);
    struct sched_scope *scope = map_get(&rule->scopes, key);
    if (scope && !scope->nodes.failed) {
        scope->refs++;
        list_remove(&scope->unused);
        return scope;
    }
    if (!(scope = mem_alloc(sizeof *scope)) || map_set(&rule->scopes, key, scope, NULL) < 0) {
        mem_free(scope);
        return NULL;
    }
    *scope =
        (struct sched_scope){.refs = 1, .topology = topology, .id = ++s->last_id, .rule = rule};
    rule->refs++;
    s->topologies[topology].refs++;
    list_push_back(&s->scopes, &scope->link);
    list_init(&scope->unused);
    for (size_t i = 0; i < s->known_count; i++)
        count(scope, s->known[i], 1);
    if (!scope->nodes.failed)
        return scope;
    sched_scope_unref(s, scope);
    return NULL;
}
