/*
 * Mutating policies over a write: one after the other, each with every binding and parameter, each
 * mutation seeing what those before it made. As upstream's plugin/policy/mutating: what an apply
 * configuration lays over the object may not hold atomic parts, and a JSON patch whose test fails
 * changes nothing.
 */
#include "controlplane/api/admission/policy/policy.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/patch.h"

struct mutating {
    struct hook_request *q;
    struct hook_request input; /* q before this round */
    const struct policy *p;
    const struct policy_binding *b;
    const struct schema_resource *as;
    int rc;
    bool changed;        /* by this binding */
    const char *message; /* of the first that denies */
};

static void deny(struct mutating *m, const char *why)
{
    struct arena *a = &m->q->w->r->arena;
    if (m->message || m->rc || m->p->ignores_failure)
        return;
    m->message = m->b ? arena_printf(a, "policy '%s' with binding '%s' denied request: %s", m->p->name,
                                     m->b->name, why)
                      : arena_printf(a, "policy '%s' denied request: %s", m->p->name, why);
    if (!m->message)
        m->rc = -E_NOMEM;
}

/* ---- apply configurations ---- */

/* The first atomic list, map or struct that a configuration holds, as a path; false: none. */
static bool find_atomic(struct apply_node n, const struct json *value, struct buf *path)
{
    enum apply_shape shape = apply_shape_of(n, value);
    size_t length = buf_len(path);
    uint32_t i = 0;
    if (shape == APPLY_MAP_ATOMIC || shape == APPLY_LIST_ATOMIC)
        return true;
    for (const struct json *m = json_first(value); m; m = m->next, i++) {
        struct apply_node inner;
        bool named;
        if (json_is(value, JSON_ARRAY)) {
            inner = apply_element(n);
            buf_printf(path, "[%u]", i);
        } else if (apply_field(n, m->key, &inner, &named)) {
            buf_printf(path, "." STR_FMT, STR_ARG(m->key));
        } else {
            continue;
        }
        if (find_atomic(inner, m, path))
            return true;
        buf_truncate(path, length);
    }
    return false;
}

static int lay_over(struct mutating *m, struct arena *a, struct json *object, struct json *config, struct json **ret,
                    struct err *err)
{
    const struct schema_type *type = schema_resource_type(m->as); /* a subresource may have its own */
    struct apply_node n = type ? apply_node_of_type(type) : crd_apply_node(a, m->as);
    const char *problems = NULL;
    struct buf path CLEANUP_BUF;
    buf_init(&path, 4096);
    json_set(a, config, "apiVersion", json_clone(a, json_get(object, "apiVersion")));
    json_set(a, config, "kind", json_clone(a, json_get(object, "kind")));
    int rc = apply_check(a, n, config, &problems);
    if (rc == -E_INVALID)
        return err_set(err, E_INVALID, "error applying patch: failed to convert patch object to typed object: %s",
                       problems);
    if (rc == 0 && find_atomic(n, config, &path))
        return err_set(err, E_INVALID,
                       "error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or "
                       "structs: %s",
                       buf_cstr(&path));
    *ret = json_clone_nodes(a, object);
    return rc ? rc : *ret ? apply_merge(a, n, *ret, config, err) : -E_NOMEM;
}

/* ---- JSON patches ---- */

/* One operation after the other, so that a failed test is told from other failures: *ret is
 * NULL then. */
static int patch_over(struct arena *a, struct json *object, const struct json *patch,
                      struct json **ret, struct err *err)
{
    struct json *made = json_clone_nodes(a, object);
    for (const struct json *o = json_first(patch); o; o = o->next) {
        struct json *one = json_new(a, JSON_ARRAY), *operation = json_clone(a, o);
        if (!made || !one || !operation || !json_append(a, one, operation))
            return -E_NOMEM;
        int rc = patch_json(a, made, one, &made, err);
        if (rc == -E_INVALID && str_is(json_path_str(o, "op"), "test")) {
            *ret = NULL;
            return 0;
        }
        if (rc < 0)
            return rc;
    }
    if (!json_is(made, JSON_OBJECT))
        return err_set(err, E_INVALID, "the patch result is not an object");
    *ret = made;
    return 0;
}

/* ---- one policy ---- */

static int start_run(struct mutating *m, struct arena *a, const struct json *param,
                     struct policy_run *run, struct json **ret_object, struct err *err)
{
    struct json *old;
    int rc = match_convert(m->q, a, m->as, ret_object, &old);
    if (rc == -E_AGAIN) /* only a binding's first evaluation can need a new conversion */
        m->rc = rc;
    if (rc < 0)
        return err_set(err, -rc, "failed to convert object version: %s", conversion_error(m->q->w->r, rc));
    return policy_run_init(run, a, m->p, m->q, m->as, *ret_object, old, param, err);
}

static int mutate(struct mutating *m, const struct policy_mutation *mutation, const struct json *param,
                  struct err *err)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = m->q->w->a->cap_bytes};
    struct policy_run run;
    struct cel_value value;
    struct json *object, *said = NULL, *made = NULL;
    int rc = start_run(m, &a, param, &run, &object, err);
    rc = rc ? rc : policy_run_eval(&run, &mutation->make, &value, err);
    rc = rc ? rc : cel_to_json(&a, &run.scope.run, &value, &said, err);
    if (rc == 0)
        rc = mutation->is_json_patch ? patch_over(&a, object, said, &made, err)
                                     : lay_over(m, &a, object, said, &made, err);
    if (rc < 0 || !made)
        return rc;
    rc = match_change(m->q, &a, m->as, object, made, err);
    m->changed = m->changed || rc > 0;
    return rc;
}

static int conditions_hold(struct mutating *m, const struct json *param, struct err *err)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = m->q->w->a->cap_bytes};
    struct policy_run run;
    struct json *object;
    int rc = start_run(m, &a, param, &run, &object, err);
    return rc ? rc : match_conditions_hold(&m->p->conditions, &run.scope, err);
}

static void with_param(void *ctx, const struct json *param)
{
    struct mutating *m = ctx;
    struct err err = {0};
    if (m->rc < 0)
        return;
    int rc = m->p->conditions.count ? conditions_hold(m, param, &err) : 1;
    for (size_t i = 0; rc == 1 && m->rc == 0 && i < m->p->mutation_count; i++) {
        struct err why = {0};
        int failed = mutate(m, &m->p->mutations[i], param, &why);
        if (failed < 0)
            deny(m, why.text[0] ? why.text : err_text(failed));
        if (failed == -E_NOMEM)
            rc = failed;
    }
    if (rc == -E_NOMEM)
        m->rc = rc;
    else if (rc < 0)
        deny(m, err.text[0] ? err.text : err_text(rc));
}

static void judge_binding(struct mutating *m)
{
    const struct json *match = json_get(m->b->spec, "matchResources");
    const struct schema_resource *as;
    struct err err = {0};
    int rc = match ? match_resources(&m->input, match, "resourceRules", &as) : 1;
    if (rc == 1)
        rc = policy_params(m->p, m->b, m->q, with_param, m, &err);
    if (rc == -E_NOMEM || rc == -E_AGAIN)
        m->rc = rc;
    else if (rc < 0)
        deny(m, arena_printf(m->q->w->a, "failed to configure binding: %s",
                             err.text[0] ? err.text : err_text(rc)));
}

static int answer(const struct mutating *m)
{
    const struct hook_request *q = m->q;
    struct arena *a = &q->w->r->arena;
    const char *group = schema_resource_group(q->resource);
    struct json *details = json_new(a, JSON_OBJECT), *cause = json_new(a, JSON_OBJECT);
    if (q->name.n)
        json_set_str(a, details, "name", q->name);
    if (group[0])
        json_set_cstr(a, details, "group", group);
    json_set_cstr(a, details, "kind", schema_resource_plural(q->resource));
    json_set_cstr(a, cause, "message", m->message);
    json_append(a, json_array_at(a, details, "causes"), cause);
    return fail_status(q->w->r, 422, "Invalid", details, "%s", m->message);
}

/* ---- all of them ---- */

void policy_round_changed(struct policy_round *round)
{
    for (size_t i = 0; i < round->count; i++) {
        round->of[i].again = round->of[i].again || round->of[i].previous;
        round->of[i].previous = false;
    }
}

static void judge_policy(struct mutating *m, struct policy_round *round, size_t first)
{
    int rc = match_resources(&m->input, json_get(m->p->spec, "matchConstraints"), "resourceRules", &m->as);
    m->b = NULL;
    if (rc < 0)
        deny(m, rc == -E_NOT_FOUND ? "failed to configure policy: the namespace is not found"
                                   : "failed to configure policy");
    for (size_t i = round->next.binding; i < m->p->binding_count && rc == 1; i++) {
        struct policy_turn *turn = &round->of[first + i];
        if (round->second && !turn->again)
            continue;
        m->changed = false;
        m->b = &m->p->bindings[i];
        judge_binding(m);
        if (m->rc) {
            round->next.binding = i;
            return;
        }
        turn->again = false;
        if (m->changed) {
            policy_round_changed(round);
            round->changed = true;
        }
        turn->previous = m->p->reinvoked;
    }
    round->next = (struct policy_position){.policy = round->next.policy + 1};
}

int policies_mutate(const struct hook_index *x, struct hook_request *q, struct policy_round *round)
{
    struct mutating m = {.q = q, .input = *q};
    size_t first = 0;
    m.input.object = round->input;
    round->changed = false;
    if (!q->object) /* "*" does not match a DELETE */
        round->next.policy = x->mutating_policy_count;
    if (!round->of)
        for (size_t i = 0; i < x->mutating_policy_count; i++)
            round->count += x->mutating_policies[i].binding_count;
    if (!round->of && !(round->of = arena_zalloc(q->w->a, (round->count + 1) * sizeof *round->of)))
        return fail_memory(q->w->r);
    for (size_t i = 0; i < round->next.policy; i++)
        first += x->mutating_policies[i].binding_count;
    while (round->next.policy < x->mutating_policy_count && m.rc == 0 && q->w->policy_cost < POLICY_STEP_COST) {
        m.p = &x->mutating_policies[round->next.policy];
        judge_policy(&m, round, first);
        first += m.p->binding_count;
    }
    if (m.rc == -E_AGAIN)
        return m.message ? answer(&m) : REQUEST_WAITS;
    if (m.rc < 0)
        return fail_memory(q->w->r);
    return m.message ? answer(&m) : 0;
}
