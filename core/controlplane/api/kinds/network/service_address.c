/*
 * clusterIP, clusterIPs, ipFamilies and ipFamilyPolicy of a Service: what is said in one follows for
 * the others (pkg/registry/core/service). IPv4 is the cluster's first family.
 */
#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/network/service.h"
#include "controlplane/api/server.h"

static const char *const fields[] = {"clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"};

static bool same(const struct json *a, const struct json *b)
{
    return json_equal(a, b) || (json_absent(a) && json_absent(b));
}

/* Who goes back to one family need not cut the lists short. */
static void keep_policy(struct arena *a, struct json *spec, const struct json *old)
{
    static const char *const lists[] = {"clusterIPs", "ipFamilies"};
    if (json_path_str(old, "ipFamilyPolicy").n)
        set_missing(a, spec, "ipFamilyPolicy", json_path_cstr(old, "ipFamilyPolicy"));
    for (size_t i = 0; i < 2 && str_is(json_path_str(spec, "ipFamilyPolicy"), "SingleStack"); i++) {
        const struct json *was = json_get(old, lists[i]);
        if (json_count(was) == 2 && same(json_get(spec, lists[i]), was))
            json_append(a, json_set(a, spec, lists[i], json_new(a, JSON_ARRAY)), json_clone(a, json_first(was)));
    }
}

static bool same_field(const struct json *spec, const struct json *old, const char *name)
{
    return same(json_get(spec, name), json_get(old, name));
}

static void keep_field(struct arena *a, struct json *spec, const struct json *old, const char *name)
{
    if (!json_get(spec, name) && json_get(old, name))
        json_set(a, spec, name, json_clone(a, json_get(old, name)));
}

void service_address_keep(struct write *w)
{
    struct json *spec = json_get(w->object, "spec");
    const struct json *old = json_get(w->old, "spec");
    const bool external = service_external(w->object);
    if (service_external(w->old))
        return;
    if (!external)
        keep_field(w->a, spec, old, "clusterIP");
    if (same_field(spec, old, "clusterIP"))
        keep_field(w->a, spec, old, "clusterIPs");
    else if (same_field(spec, old, "clusterIPs")) /* it follows a changed clusterIP */
        json_remove(spec, "clusterIPs");
    if (!external)
        keep_policy(w->a, spec, old);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0] && external; i++)
        if (same_field(spec, old, fields[i]))
            json_remove(spec, fields[i]);
}

void service_address_settle(struct write *w)
{
    struct arena *a = w->a;
    struct json *spec = json_get(w->object, "spec");
    struct str ip = json_path_str(spec, "clusterIP");
    bool open = service_headless(w->object) && !json_count(json_get(spec, "selector"));
    if (ip.n && !json_count(json_get(spec, "clusterIPs")))
        json_append(a, json_array_at(a, spec, "clusterIPs"), json_new_str(a, ip));
    if (service_external(w->object))
        return;
    /* Endpoints that somebody else writes may be of any family. */
    set_missing(a, spec, "ipFamilyPolicy", open ? "RequireDualStack" : "SingleStack");
}

/* Each address is of the family that stands at its place. */
static void check_match(struct field_errors *e, const struct field *f, const struct json *ips,
                        const struct json *families)
{
    const struct json *family = json_first(families);
    int64_t i = 0;
    for (const struct json *m = json_first(ips); m && family; m = m->next, family = family->next, i++) {
        bool six = str_find_byte(json_str(m), ':') >= 0;
        if ((str_is(json_str(family), "IPv4") && six) || (str_is(json_str(family), "IPv6") && !six))
            field_invalid(e, FIELD_AT(f, i), m,
                          arena_printf(e->arena,
                                       "expected an %s value as indicated by `ipFamilies[%lld]`",
                                       json_cstr(family), (long long)i));
    }
}

static bool check_ips(struct field_errors *e, const struct field *f, const struct json *ips, bool was_headless)
{
    const struct json *first = json_first(ips);
    bool good = true;
    int64_t i = 0, six = 0;
    if (str_is(json_str(first), "None") && json_count(ips) > 1) {
        field_invalid(e, f, ips, "'None' must be the first and only value");
        good = false;
    }
    for (const struct json *m = first; m; m = m->next, i++) {
        const bool none = str_is(json_str(m), "None");
        if (none && m != first && was_headless) /* upstream does not validate a stored value by itself */
            field_invalid(e, f, ips, "'None' must be the first and only value");
        else if (!none || m != first)
            good &= ip_validate(e, FIELD_AT(f, i), json_str(m), NULL);
        six += str_find_byte(json_str(m), ':') >= 0;
    }
    if (i > 2)
        field_invalid(e, f, ips, "may only hold up to 2 values");
    if (good && i > 1 && (i > 2 || six != 1))
        field_invalid(e, f, ips, "may specify no more than one IP for each IP family");
    return good;
}

void service_address_validate(struct field_errors *e, const struct json *service, const struct json *old)
{
    static const char *const families[] = {"IPv4", "IPv6", NULL};
    static const char *const policies[] = {"PreferDualStack", "RequireDualStack", "SingleStack", NULL};
    const struct field *f = FIELD(NULL, "spec"), *at = FIELD(f, "clusterIPs");
    const struct json *spec = json_get(service, "spec"), *ips = json_get(spec, "clusterIPs"),
                      *list = json_get(spec, "ipFamilies");
    struct str ip = json_path_str(spec, "clusterIP");
    int64_t i = 0;
    if (service_external(service))
        return;
    if (ip.n && !str_eq(ip, json_str(json_first(ips))))
        field_invalid(e, at, ips, "first value must match `clusterIP`");
    else if (!ip.n && json_count(ips))
        field_invalid(e, at, ips, "must be empty when `clusterIP` is not specified");
    CLEANUP_LIST_INDEX struct list_index index = list_index_of(list, NULL);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        field_check_choice(e, FIELD_AT(FIELD(f, "ipFamilies"), i), m, families);
        const struct json *o = list_index_find(&index, m);
        if (o != m)
            field_duplicate(e, FIELD_AT(FIELD(f, "ipFamilies"), i), json_str(m));
    }
    field_check_choice(e, FIELD(f, "ipFamilyPolicy"), json_get(spec, "ipFamilyPolicy"), policies);
    if (check_ips(e, at, ips, service_headless(old)) && !str_is(json_str(json_first(ips)), "None"))
        check_match(e, at, ips, list);
}

/* One policy for one of each. */
static void check_single(struct field_errors *e, const struct json *spec, const char *name)
{
    const struct json *policy = json_get(spec, "ipFamilyPolicy");
    if (str_is(json_str(policy), "SingleStack") && json_count(json_get(spec, name)) == 2)
        field_invalid(e, FIELD(FIELD(NULL, "spec"), "ipFamilyPolicy"), policy,
                      arena_printf(e->arena,
                                   "must be RequireDualStack or PreferDualStack when multiple `%s` "
                                   "are specified",
                                   name));
}

static void check_kept(struct write *w, const char *list, const char *message)
{
    const struct json *policy = json_path(w->object, "spec.ipFamilyPolicy");
    if (!str_is(json_str(policy), "SingleStack") && json_count(json_path(w->old, list)) == 2 &&
        json_count(json_path(w->object, list)) == 1)
        field_invalid(&w->errors, FIELD(FIELD(NULL, "spec"), "ipFamilyPolicy"), policy, message);
}

static void infer_families(struct write *w, struct json *families)
{
    const struct json *ips = service_headless(w->object) ? NULL : json_path(w->object, "spec.clusterIPs");
    for (uint32_t i = json_count(families); i < json_count(ips); i++) {
        const bool six = str_find_byte(json_str(json_at(ips, i)), ':') >= 0;
        if (six && !w->api->dual_stack)
            field_invalid(&w->errors, FIELD_AT(FIELD(FIELD(NULL, "spec"), "clusterIPs"), i), ips,
                          "IPv6 is not configured on this cluster");
        json_append(w->a, families, json_new_cstr(w->a, six ? "IPv6" : "IPv4"));
    }
    if (!json_count(families))
        json_append(w->a, families, json_new_cstr(w->a, "IPv4"));
}

/* Then a Service stays as it is when the cluster gains or loses a family. */
static bool unchanged(const struct write *w)
{
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        if (!same(json_get(json_get(w->object, "spec"), fields[i]), json_get(json_get(w->old, "spec"), fields[i])))
            return false;
    return !json_count(json_path(w->object, "spec.selector")) == !json_count(json_path(w->old, "spec.selector"));
}

void service_address_complete(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct field *f = FIELD(NULL, "spec");
    struct json *spec = json_get(w->object, "spec");
    const struct json *policy = json_get(spec, "ipFamilyPolicy");
    int64_t i = 0;
    if (service_external(w->object) || unchanged(w))
        return;
    check_single(e, spec, "clusterIPs");
    check_single(e, spec, "ipFamilies");
    check_kept(w, "spec.clusterIPs", "must be 'SingleStack' to release the secondary cluster IP");
    check_kept(w, "spec.ipFamilies", "must be 'SingleStack' to release the secondary IP family");
    struct json *list = json_array_at(w->a, spec, "ipFamilies");
    infer_families(w, list);
    if (e->count)
        return;
    if (w->api->dual_stack || (service_headless(w->object) && !json_count(json_get(spec, "selector")))) {
        bool four = str_is(json_str(json_first(list)), "IPv4");
        if (json_count(list) < 2 && !str_is(json_str(policy), "SingleStack"))
            json_append(w->a, list, json_new_cstr(w->a, four ? "IPv6" : "IPv4"));
        return;
    }
    if (str_is(json_str(policy), "RequireDualStack"))
        field_invalid(e, FIELD(f, "ipFamilyPolicy"), policy,
                      "this cluster is not configured for dual-stack services");
    for (const struct json *m = json_first(list); m; m = m->next, i++)
        if (!str_is(json_str(m), "IPv4"))
            field_invalid(e, FIELD_AT(FIELD(f, "ipFamilies"), i), m, "not configured on this cluster");
}
