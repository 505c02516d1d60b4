/* The search. Its functions return 1 for yes, 0 for no, or an error that ends it. See allocate.h.
 */
#include "sched/devices/allocate.h"

#include "cel/device.h"
#include "codec/quantity.h"

enum { STEPS = 200000 }; /* devices tried and compared on one node */

struct search {
    struct inventory *inventory;
    struct arena *arena;
    struct offer *offers;
    size_t offer_count, steps;
    uint64_t cost; /* of selectors */
    struct picks *picks;
    const char *obstacle; /* what the user could not guess; or NULL */
    struct err *err;
};

/* A name without a domain is in the driver's. */
static struct str short_name(const struct offer *o, struct str name)
{
    struct str rest = name, domain;
    return str_split(&rest, '/', &domain) && rest.p && str_is(domain, o->id.driver) ? rest : name;
}

static const struct json *property(const struct offer *o, const char *part, struct str name)
{
    const struct json *m = json_first(json_get(o->device, part));
    name = short_name(o, name);
    while (m && !str_eq(short_name(o, m->key), name))
        m = m->next;
    return m;
}

/* ---- which devices fit an option ---- */

static bool large_enough(const struct demand_option *option, const struct offer *o)
{
    for (const struct json *m = json_first(json_path(option->spec, "capacity.requests")); m;
         m = m->next) {
        struct str text = json_path_str(property(o, "capacity", m->key), "value");
        struct quantity has, wanted;
        if (quantity_parse(text, &has, NULL) < 0 ||
            quantity_parse(json_str(m), &wanted, NULL) < 0 || quantity_cmp(&has, &wanted) < 0)
            return false;
    }
    return true;
}

static int selects(struct search *s, const struct demand_option *option, struct offer *o)
{
    for (struct cel_program **p = option->selectors; *p; p++) {
        struct cel_run run = {.arena = s->arena, .variables = &o->value};
        struct cel_value result = {0};
        struct err why = {0};
        int rc = o->value.kind == CEL_NULL
                     ? cel_device_value(&run, str_of(o->id.driver), o->device, &o->value, &why)
                     : 0;
        if (rc == 0)
            rc = cel_eval(*p, &run, &result, &why);
        s->cost += run.cost;
        if (rc == 0 && result.kind != CEL_BOOL)
            rc = err_set(&why, E_INVALID, "the selector's result is no bool");
        if (rc == 0 && s->cost > CEL_LIMIT_CALL)
            rc = err_set(&why, E_LIMIT, "the selectors cost more than %d on one node",
                         CEL_LIMIT_CALL);
        if (rc < 0)
            return err_set(s->err, -rc, "request %s: CEL runtime error: %s", option->name,
                           why.code ? why.text : err_text(rc));
        if (!result.boolean)
            return 0;
    }
    return large_enough(option, o);
}

static const char *obstacle_of(struct search *s, const struct demand_option *option,
                               const struct offer *o)
{
    if (o->incomplete)
        return "a pool has not as many ResourceSlices as its resourceSliceCount";
    if (json_count(json_get(o->device, "consumesCounters")))
        return "devices with consumesCounters are not supported";
    if (json_path_bool(o->device, "allowMultipleAllocations", false))
        return "devices with allowMultipleAllocations are not supported";
    if (json_count(json_get(o->device, "bindingConditions")))
        return "devices with bindingConditions are not supported";
    if (!inventory_tolerated(s->inventory, o, json_get(option->spec, "tolerations")))
        return "a device has an untolerated taint";
    return NULL;
}

static bool is_admin(const struct demand *d)
{
    return json_path_bool(d->options[d->chosen].spec, "adminAccess", false);
}

static int find_fitting(struct search *s, struct demand *d)
{
    struct demand_option *option = &d->options[d->chosen];
    bool all = str_is(json_path_str(option->spec, "allocationMode"), "All");
    option->looked = true;
    option->fitting_count = 0;
    option->needed = all ? 0 : (size_t)json_path_i64(option->spec, "count", 1);
    option->fitting = arena_alloc(s->arena, (s->offer_count + 1) * sizeof(struct offer *));
    if (s->arena->failed)
        return err_set(s->err, E_NOMEM, "out of memory");
    for (struct offer *o = s->offers; o; o = o->next) {
        bool available = !o->taken || is_admin(d);
        int rc = available || all ? selects(s, option, o) : 0;
        if (rc < 0)
            return rc;
        if (rc == 0)
            continue;
        const char *obstacle = obstacle_of(s, option, o);
        option->needed += all;
        if (obstacle)
            s->obstacle = obstacle;
        else if (available)
            option->fitting[option->fitting_count++] = o;
    }
    return 0;
}

/* ---- which go together ---- */

static bool constraint_holds(struct search *s, const struct json *c, const struct demand *d,
                             const struct offer *o)
{
    bool same = json_path_str(c, "matchAttribute").n > 0;
    struct str name = json_path_str(c, same ? "matchAttribute" : "distinctAttribute");
    const struct json *own = property(o, "attributes", name);
    for (size_t i = 0; own && i < s->picks->count; i++, s->steps++) {
        const struct pick *p = &s->picks->at[i];
        if (p->demand->claim == d->claim && demand_is_meant(p->demand, c) &&
            json_equal(own, property(p->offer, "attributes", name)) != same)
            return false;
    }
    return own != NULL;
}

static bool may_pick(struct search *s, const struct demand *d, const struct offer *o)
{
    for (size_t i = 0; i < s->picks->count; i++, s->steps++) {
        const struct pick *p = &s->picks->at[i];
        struct device_id id = p->offer->id; /* by name: two slices may list one device */
        if (cstr_eq(id.device, o->id.device) && cstr_eq(id.pool, o->id.pool) &&
            cstr_eq(id.driver, o->id.driver) &&
            (p->demand->claim == d->claim || !(is_admin(d) || is_admin(p->demand))))
            return false;
    }
    for (const struct json *c = json_first(json_path(d->claim->tree, "spec.devices.constraints"));
         c; c = c->next)
        if (demand_is_meant(d, c) && !constraint_holds(s, c, d, o))
            return false;
    return true;
}

static bool has_room(struct search *s, const struct demand *d, size_t more)
{
    size_t of_claim = more;
    for (size_t i = 0; i < s->picks->count; i++)
        of_claim += s->picks->at[i].demand->claim == d->claim;
    if (of_claim <= ALLOCATE_OF_CLAIM && s->picks->count + more <= ALLOCATE_OF_POD)
        return true;
    s->obstacle = "a claim gets at most 32 devices, a pod 256";
    return false;
}

static int meet(struct search *s, struct demand *d);

/* In rising order, so that no set is tried twice. */
static int pick_from(struct search *s, struct demand *d, size_t from, size_t needed)
{
    const struct demand_option *option = &d->options[d->chosen];
    if (!needed)
        return meet(s, d->next);
    for (size_t i = from; i + needed <= option->fitting_count; i++) {
        if (++s->steps > STEPS)
            return err_set(s->err, E_LIMIT,
                           "cannot allocate all claims in %d steps: ask for fewer devices or "
                           "narrow the selectors",
                           STEPS);
        if (!may_pick(s, d, option->fitting[i]))
            continue;
        s->picks->at[s->picks->count++] = (struct pick){d, option->fitting[i]};
        int rc = pick_from(s, d, i + 1, needed - 1);
        if (rc != 0)
            return rc;
        s->picks->count--;
    }
    return 0;
}

/* This demand and all behind it. */
static int meet(struct search *s, struct demand *d)
{
    if (!d)
        return 1;
    for (d->chosen = 0; d->chosen < d->option_count; d->chosen++) {
        const struct demand_option *option = &d->options[d->chosen];
        int rc = option->looked ? 0 : find_fitting(s, d);
        if (rc == 0 && option->needed && has_room(s, d, option->needed))
            rc = pick_from(s, d, 0, option->needed);
        if (rc != 0)
            return rc;
    }
    return 0;
}

int allocate(struct inventory *v, struct arena *a, struct demand *demands,
             const struct sched_node *node, struct picks *picks, struct err *err)
{
    struct search s = {.inventory = v, .arena = a, .picks = picks, .err = err};
    picks->count = 0;
    s.offers = demands ? inventory_offers(v, a, node) : NULL;
    for (const struct offer *o = s.offers; o; o = o->next)
        s.offer_count++;
    for (struct demand *d = demands; d; d = d->next)
        for (size_t i = 0; i < d->option_count; i++)
            d->options[i].looked = false;
    int rc = meet(&s, demands);
    if (rc == 0)
        return err_set(err, E_NOT_FOUND, "cannot allocate all claims%s%s", s.obstacle ? ": " : "",
                       s.obstacle ? s.obstacle : "");
    return rc < 0 ? rc : 0;
}
