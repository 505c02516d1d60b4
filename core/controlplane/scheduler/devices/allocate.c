/* The backtracking search. Its functions return 1 for success, 0 for no match, or an error that
 * aborts it. See allocate.h. */
#include "controlplane/scheduler/devices/allocate.h"

#include "kube/cel/device.h"
#include "lib/base/limits.h"
#include "lib/codec/quantity.h"

enum { STEPS = 200000 }; /* devices and counters compared on one node */

struct search {
    struct inventory *inventory;
    struct arena *arena;
    struct candidate *candidates;
    size_t offer_count, steps;
    uint64_t cost; /* of selectors */
    struct assignments *assignments;
    const char *obstacle; /* what the user could not guess; or NULL */
    struct err *err;
};

static const struct json *property(const struct candidate *o, const char *part, struct str name)
{
    return device_property(json_get(o->device, part), o->id.driver, name);
}

/* ---- which devices fit an option ---- */

static bool large_enough(const struct device_request_option *option, const struct candidate *o)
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

static int selects(struct search *s, const struct device_request_option *option,
                   struct candidate *o)
{
    for (struct cel_program **p = option->selectors; *p; p++) {
        struct cel_run run = {
            .arena = s->arena, .variables = &o->value, .zones = s->inventory->host->zones};
        struct cel_value result = {0};
        struct err why = {0};
        int rc = o->value.kind == CEL_NULL
                     ? cel_device_value(&run, str_of(o->id.driver), o->device, &o->value, &why)
                     : 0;
        if (rc == 0)
            rc = cel_eval(*p, &run, &result, &why);
        s->cost += run.cost;
        if (rc == 0 && result.kind != CEL_BOOL)
            rc = err_set(&why, E_INVALID, "the selector's result is not a bool");
        if (rc < 0)
            return err_set(s->err, E_INVALID, "request %s: CEL runtime error: %s", option->name,
                           why.code ? why.text : err_text(rc));
        if (s->cost > CEL_LIMIT_CALL)
            return err_set(s->err, E_LIMIT,
                           "request %s: the selectors cost more than %d on one node", option->name,
                           CEL_LIMIT_CALL);
        if (!result.boolean)
            return 0;
    }
    return large_enough(option, o);
}

struct device_count devices_of_class(struct inventory *v, const char *class,
                                     const struct sched_node *node)
{
    struct arena a CLEANUP_ARENA = {.cap_bytes = LIMIT_RECONCILE_ARENA};
    struct search s = {.inventory = v, .arena = &a};
    struct device_request_option option = {.name = class};
    struct device_count count = {0};
    int rc = device_option_read(v, &a, class, &option, NULL);
    for (struct candidate *o = inventory_candidates(v, &a, node); o && rc >= 0; o = o->next) {
        rc = selects(&s, &option, o);
        count.all += rc > 0;
        count.used += rc > 0 && o->use != DEVICE_FREE;
    }
    return rc < 0 ? (struct device_count){0} : count;
}

static bool is_admin(const struct device_request *d)
{
    return json_path_bool(d->options[d->chosen].spec, "adminAccess", false);
}

/* Sets p->capacity. Administrative access takes no share of it. */
static bool has_capacity(struct search *s, const struct json *request, struct assignment *p)
{
    if (!p->candidate->shareable || is_admin(p->device_request))
        return true;
    if (!counters_of_share(s->inventory, s->arena, p->candidate,
                           json_path(request, "capacity.requests"), &p->capacity))
        s->obstacle = "a device's requestPolicy does not allow the requested capacity";
    else if (!consumption_fits_alone(p->capacity))
        s->obstacle = "a shared device has too little capacity left";
    else
        return true;
    return false;
}

/* Sets p->counters, unless the device has consumed them already. */
static const char *obstacle_of(struct search *s, const struct json *request, struct assignment *p)
{
    const struct candidate *o = p->candidate;
    if (o->incomplete)
        return "a pool's number of ResourceSlices does not match its resourceSliceCount";
    if (!inventory_tolerated(s->inventory, o, json_get(request, "tolerations")))
        return "a device has an untolerated taint";
    if (o->use == DEVICE_FREE && !counters_of_device(s->inventory, s->arena, o, &p->counters))
        return "a device consumes a counter that is not in its pool's sharedCounters";
    return consumption_fits_alone(p->counters) ? NULL
                                               : "too little is left of a device's shared counters";
}

static int find_fitting(struct search *s, struct device_request *d)
{
    struct device_request_option *option = &d->options[d->chosen];
    bool all = str_is(json_path_str(option->spec, "allocationMode"), "All");
    option->looked = true;
    option->fitting_count = 0;
    option->needed = all ? 0 : (size_t)json_path_i64(option->spec, "count", 1);
    option->fitting = arena_alloc(s->arena, (s->offer_count + 1) * sizeof *option->fitting);
    if (s->arena->failed)
        return err_set(s->err, E_NOMEM, "out of memory");
    for (struct candidate *o = s->candidates; o; o = o->next) {
        struct assignment p = {.device_request = d, .candidate = o};
        bool available =
            o->use == DEVICE_FREE || (o->use == DEVICE_SHARED && o->shareable) || is_admin(d);
        int rc = available || all ? selects(s, option, o) : 0;
        if (rc < 0)
            return rc;
        if (rc == 0 || !has_capacity(s, option->spec, &p))
            continue;
        const char *obstacle = obstacle_of(s, option->spec, &p);
        option->needed += all;
        if (obstacle)
            s->obstacle = obstacle;
        else if (available)
            option->fitting[option->fitting_count++] = p;
    }
    return s->arena->failed ? err_set(s->err, E_NOMEM, "out of memory") : 0;
}

/* ---- which go together ---- */

static bool constraint_holds(struct search *s, const struct json *c, const struct device_request *d,
                             const struct candidate *o)
{
    bool same = json_path_str(c, "matchAttribute").n > 0;
    struct str name = json_path_str(c, same ? "matchAttribute" : "distinctAttribute");
    const struct json *own = property(o, "attributes", name);
    for (size_t i = 0; own && i < s->assignments->count; i++, s->steps++) {
        const struct assignment *p = &s->assignments->at[i];
        if (p->device_request->claim == d->claim && device_request_is_named(p->device_request, c) &&
            json_equal(own, property(p->candidate, "attributes", name)) != same)
            return false;
    }
    return own != NULL;
}

/* Clears new->counters if an earlier assignment of the device has consumed them. */
static bool may_pick(struct search *s, struct assignment *new)
{
    const struct device_request *d = new->device_request;
    const struct candidate *o = new->candidate;
    for (size_t i = 0; i < s->assignments->count; i++, s->steps++) {
        const struct assignment *p = &s->assignments->at[i];
        if (!device_id_equal(p->candidate->id, o->id)) /* by name: two slices may list one device */
            continue;
        if (!(p->candidate == o && o->shareable) &&
            (p->device_request->claim == d->claim || !(is_admin(d) || is_admin(p->device_request))))
            return false;
        new->counters = NULL;
    }
    for (const struct json *c = json_first(json_path(d->claim->tree, "spec.devices.constraints"));
         c; c = c->next)
        if (device_request_is_named(d, c) && !constraint_holds(s, c, d, o))
            return false;
    return true;
}

static bool has_room(struct search *s, const struct device_request *d, size_t more)
{
    size_t of_claim = more;
    for (size_t i = 0; i < s->assignments->count; i++)
        of_claim += s->assignments->at[i].device_request->claim == d->claim;
    if (of_claim <= DEVICES_OF_CLAIM && s->assignments->count + more <= ALLOCATE_OF_POD)
        return true;
    s->obstacle = "a claim gets at most 32 devices, a pod 256";
    return false;
}

static bool consume(struct search *s, const struct assignment *p, int sign)
{
    bool fits = consumption_add(p->counters, sign, &s->steps);
    return consumption_add(p->capacity, sign, &s->steps) && fits;
}

static int satisfy(struct search *s, struct device_request *d);

/* In rising order, so that no set is tried twice. */
static int pick_from(struct search *s, struct device_request *d, size_t from, size_t needed)
{
    const struct device_request_option *option = &d->options[d->chosen];
    if (!needed)
        return satisfy(s, d->next);
    for (size_t i = from; i + needed <= option->fitting_count; i++) {
        if (++s->steps > STEPS)
            return err_set(s->err, E_LIMIT,
                           "cannot allocate all claims in %d steps: request fewer devices or "
                           "narrow the selectors",
                           STEPS);
        struct assignment p = option->fitting[i];
        if (!may_pick(s, &p))
            continue;
        s->assignments->at[s->assignments->count++] = p;
        int rc = consume(s, &p, 1) ? pick_from(s, d, i + 1, needed - 1) : 0;
        consume(s, &p, -1);
        if (rc != 0)
            return rc;
        s->assignments->count--;
    }
    return 0;
}

/* This demand and all behind it. */
static int satisfy(struct search *s, struct device_request *d)
{
    if (!d)
        return 1;
    for (d->chosen = 0; d->chosen < d->option_count; d->chosen++) {
        const struct device_request_option *option = &d->options[d->chosen];
        int rc = option->looked ? 0 : find_fitting(s, d);
        if (rc == 0 && option->needed && has_room(s, d, option->needed))
            rc = pick_from(s, d, 0, option->needed);
        if (rc != 0)
            return rc;
    }
    return 0;
}

int allocate(struct inventory *v, struct arena *a, struct device_request *device_requests,
             const struct sched_node *node, struct assignments *assignments, struct err *err)
{
    struct search s = {.inventory = v, .arena = a, .assignments = assignments, .err = err};
    assignments->count = 0;
    s.candidates = device_requests ? inventory_candidates(v, a, node) : NULL;
    for (const struct candidate *o = s.candidates; o; o = o->next)
        s.offer_count++;
    for (struct device_request *d = device_requests; d; d = d->next)
        for (size_t i = 0; i < d->option_count; i++)
            d->options[i].looked = false;
    int rc = satisfy(&s, device_requests);
    if (a->failed)
        counters_forget(v, NULL); /* some may be incomplete */
    if (rc == 0)
        return err_set(err, E_NOT_FOUND, "cannot allocate all claims%s%s", s.obstacle ? ": " : "",
                       s.obstacle ? s.obstacle : "");
    return rc < 0 ? rc : 0;
}
