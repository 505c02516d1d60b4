/* See scope.h. */
#include "sched/counts/scope.h"

#include "base/limits.h"
#include "sched/plugins/plugins.h"

enum { UNUSED_KEPT = 16 };

bool sched_scope_has(const struct sched_scope *scope, const struct sched_node *node)
{
    const struct json *rule = scope->rule;
    for (const struct json *key = json_first(json_get(rule, "labels")); key; key = key->next)
        if (!json_get_str(node->labels, json_str(key)))
            return false;
    return sched_selects_node(rule, node) &&
           !(json_get(rule, "tolerations") && sched_untolerated(rule, node));
}

static void count(struct sched_scope *scope, const struct sched_node *node, int by)
{
    if (sched_scope_has(scope, node))
        sched_domain_counts_add(&scope->nodes, node->domains[scope->topology], by);
}

void sched_scopes_node(struct sched_state *s, const struct sched_node *node, int by)
{
    struct sched_scope *scope;
    LIST_EACH (scope, &s->scopes, link) {
        count(scope, node, by);
    }
}

void sched_scopes_trim(struct sched_state *s, size_t kept)
{
    struct sched_scope *scope, *next;
    size_t unused = 0;
    LIST_EACH_SAFE (scope, next, &s->scopes, link) {
        if (scope->refs || ++unused <= kept)
            continue;
        list_remove(&scope->link);
        sched_topology_unref(s, scope->topology);
        sched_domain_counts_clear(&scope->nodes);
        arena_done(&scope->arena);
        mem_free(scope);
    }
}

void sched_scope_unref(struct sched_state *s, struct sched_scope *scope)
{
    if (scope && --scope->refs == 0)
        sched_scopes_trim(s, UNUSED_KEPT);
}

static struct sched_scope *find_or_make(struct sched_state *s, const struct json *rule,
                                        uint32_t topology)
{
    struct sched_scope *scope;
    LIST_EACH (scope, &s->scopes, link) {
        if (scope->topology == topology && !scope->nodes.failed && json_equal(scope->rule, rule))
            return scope;
    }
    scope = mem_alloc(sizeof *scope);
    if (!scope)
        return NULL;
    *scope = (struct sched_scope){.topology = topology, .id = ++s->last_id};
    s->topologies[topology].refs++;
    list_push_back(&s->scopes, &scope->link);
    arena_init(&scope->arena, LIMIT_REQUEST_ARENA);
    scope->rule = json_clone(&scope->arena, rule);
    scope->nodes.failed = scope->arena.failed;
    for (size_t i = 0; i < s->known_count; i++)
        count(scope, s->known[i], 1);
    return scope->nodes.failed ? NULL : scope;
}

struct sched_scope *sched_scope_get(struct sched_state *s, const struct json *rule,
                                    uint32_t topology)
{
    struct sched_scope *scope = find_or_make(s, rule, topology);
    if (!scope)
        return NULL;
    scope->refs++;
    list_remove(&scope->link);
    list_push_front(&s->scopes, &scope->link);
    return scope;
}
