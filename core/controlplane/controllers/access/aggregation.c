/*
 * The rules of a ClusterRole with an aggregationRule are those of all cluster roles that its
 * selectors match, each once: by selector, and then in the order of the roles' names.
 */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/json_index.h"
#include "controlplane/controllers/ctl_int.h"

static const char group[] = "rbac.authorization.k8s.io";
/* Indexes of the cache: roles by label, and those with a rule under "". */
static const char by_label[] = "label", by_rule[] = "aggregation-rule";

struct aggregation {
    struct ctl_unit unit;
    struct cache *roles;
};

/* A role is read once, however many selectors look at it. */
struct candidate {
    struct json_index labels;
    bool selected;
};

struct gathering {
    struct arena *arena;
    struct selector selector;
    const char *self;
    struct map candidates; /* by name */
    struct ctl_list found; /* by the selector, and by no earlier one */
    struct json *rules;
    struct map seen; /* the rules, as text */
    int rc;
};

static void candidate_done(void *candidate)
{
    json_index_done(&((struct candidate *)candidate)->labels);
}

/* NULL: out of memory. */
static struct candidate *candidate_of(struct gathering *g, const struct object *o)
{
    struct candidate *c = map_get(&g->candidates, str_of(o->name));
    if (c)
        return c;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *role = object_json(o, &a);
    c = arena_zalloc(g->arena, sizeof *c);
    if (!role || !c || map_set(&g->candidates, str_of(o->name), c, NULL) < 0)
        return NULL;
    c->labels = json_index_of(json_clone(g->arena, json_path(role, "metadata.labels")));
    return g->arena->failed ? NULL : c;
}

static bool get_label(const void *ctx, struct str key, struct str *ret_value)
{
    struct candidate *const *c = ctx;
    const struct json *value = json_index_get(&(*c)->labels, key);
    *ret_value = json_str(value);
    return value != NULL;
}

static bool look(void *ctx, struct object *o)
{
    struct gathering *g = ctx;
    struct candidate *c = g->rc == 0 ? candidate_of(g, o) : NULL;
    if (!c) {
        g->rc = -E_NOMEM;
    } else if (!c->selected && !cstr_eq(o->name, g->self) && selector_matches_by(&g->selector, get_label, &c)) {
        c->selected = true;
        g->rc = ctl_list_add(g->arena, &g->found, o);
    }
    return g->rc == 0;
}

static int by_name(const void *x, const void *y)
{
    const struct ctl_item *a = x, *b = y;
    return strcmp(a->object->name, b->object->name);
}

/* The API stores the members of every rule in the same order. */
static int add_rule(struct gathering *g, const struct json *rule)
{
    CLEANUP_FREE char *text = ctl_text(rule);
    if (text && map_has(&g->seen, str_of(text)))
        return 0;
    json_append(g->arena, g->rules, json_clone(g->arena, rule));
    return text ? map_set(&g->seen, str_of(text), g, NULL) : -E_NOMEM;
}

static void gather(struct aggregation *u, struct gathering *g, const struct json *selector)
{
    g->found.count = 0;
    g->rc = selector_from_object(g->arena, selector, &g->selector, NULL);
    if (g->rc == 0)
        labels_candidates(u->roles, by_label, "", &g->selector, look, g);
    if (g->found.count)
        qsort(g->found.at, g->found.count, sizeof g->found.at[0], by_name);
    for (size_t i = 0; i < g->found.count; i++)
        for (const struct json *r = json_first(json_get(g->found.at[i].tree, "rules")); r && g->rc == 0; r = r->next)
            g->rc = add_rule(g, r);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct aggregation *u = ctx;
    struct ctl_list self = {0};
    const char *none, *name;
    int rc = controller_key(a, key, &none, &name);
    struct object *o = rc < 0 ? NULL : cache_get(u->roles, "", name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (!o)
        return 0;
    if ((rc = ctl_list_add(a, &self, o)) < 0)
        return err_set(err, -rc, "cluster role: %s", err_text(rc));
    struct json *role = self.at[0].tree, *rules = json_new(a, JSON_ARRAY);
    const struct json *selectors = json_path(role, "aggregationRule.clusterRoleSelectors");
    struct gathering g = {.arena = a, .self = name, .rules = rules};
    if (!json_count(selectors))
        return 0;
    for (const struct json *s = json_first(selectors); s && g.rc == 0; s = s->next)
        gather(u, &g, s);
    map_done(&g.seen, NULL);
    map_done(&g.candidates, candidate_done);
    if (g.rc < 0)
        return err_set(err, -g.rc, "cluster roles: %s", err_text(g.rc));
    if (json_equal(rules, json_get(role, "rules")) ||
        (!json_count(rules) && !json_count(json_get(role, "rules"))))
        return 0;
    char *path = client_path(a, group, "v1", NULL, "clusterroles", name, NULL);
    /* Tools such as Argo CD are told to ignore the fields of this manager. */
    path = path ? arena_printf(a, "%s?fieldManager=clusterrole-aggregation-controller", path) : NULL;
    json_set(a, role, "rules", rules);
    if (path)
        plan_update(p, path, role, u->roles);
    return 0;
}

static void index_rule(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (json_count(json_path(tree, "aggregationRule.clusterRoleSelectors")))
        emit(arg, "");
}

static bool enqueue(void *ctx, struct object *o)
{
    struct aggregation *u = ctx;
    controller_enqueue_object(u->unit.controller, o);
    return true;
}

/* Few have the rule, and each of them is looked at once for many changes. */
static void changed(void *unit, struct object *old, struct object *new)
{
    struct aggregation *u = unit;
    (void)old;
    (void)new;
    cache_index_each(u->roles, by_rule, "", enqueue, u);
}

int aggregation_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct aggregation), "clusterrole-aggregation", reconcile, &u);
    struct aggregation *g = (struct aggregation *)u;
    if (rc == 0)
        rc = ctl_unit_cache(u, "/apis/rbac.authorization.k8s.io/v1/clusterroles", &g->roles);
    if (rc == 0)
        rc = cache_index_add(g->roles, by_label, labels_index);
    if (rc == 0)
        rc = cache_index_add(g->roles, by_rule, index_rule);
    return rc < 0 ? rc : ctl_unit_listen(u, "/apis/rbac.authorization.k8s.io/v1/clusterroles", changed, NULL);
}
