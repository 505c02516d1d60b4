/* Endpoints and EndpointSlices (pkg/apis/core/validation, pkg/apis/discovery/validation). */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/network/cidr.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/names.h"

enum { ADDRESSES_MOST = 100, PORTS_MOST = 20000, ENDPOINTS_MOST = 1000, HINTS_MOST = 8 };

static const char *const protocols[] = {"SCTP", "TCP", "UDP", NULL};

/* The API's own endpoints may be on loopback when this machine has nothing else. */
static bool own_endpoints(const struct write *w)
{
    return cstr_eq(w->r->user.name, "system:apiserver");
}

/* Loopback and link-local addresses would lead a proxy to the node itself (CVE-2021-25737). */
void common_ip_validate(struct field_errors *e, const struct field *f, struct str ip)
{
    static const struct {
        const char *range, *text;
    } special[] = {
        {"127.0.0.0/8", "may not be in the loopback range (127.0.0.0/8, ::1/128)"},
        {"::1/128", "may not be in the loopback range (127.0.0.0/8, ::1/128)"},
        {"169.254.0.0/16", "may not be in the link-local range (169.254.0.0/16, fe80::/10)"},
        {"fe80::/10", "may not be in the link-local range (169.254.0.0/16, fe80::/10)"},
        {"224.0.0.0/24", "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"},
        {"ff02::/16", "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"},
    };
    struct net_addr addr;
    struct net_prefix range;
    if (names_ip(ip) || net_addr_parse(ip, false, &addr) < 0) {
        field_invalid_str(e, f, ip, "must be a valid IP address");
        return;
    }
    if (str_is(ip, "0.0.0.0") || cstr_eq(ip_canonical(e->arena, &addr), "::"))
        field_invalid_str(e, f, ip,
                          arena_printf(e->arena, "may not be unspecified (" STR_FMT ")", STR_ARG(ip)));
    for (size_t i = 0; i < sizeof special / sizeof special[0]; i++)
        if (net_prefix_parse(str_of(special[i].range), &range) == 0 &&
            net_prefix_contains(&range, &addr))
            field_invalid_str(e, f, ip, special[i].text);
}

static void check_app_protocol(struct field_errors *e, const struct field *f, const struct json *port)
{
    const struct json *app = json_get(port, "appProtocol");
    if (!json_absent(app))
        field_check_name(e, FIELD(f, "appProtocol"), json_str(app), names_qualified);
}

/* ---- endpoints ---- */

static void set_endpoints(struct write *w)
{
    for (struct json *s = json_first(json_get(w->object, "subsets")); s; s = s->next)
        for (struct json *p = json_first(json_get(s, "ports")); p; p = p->next)
            set_missing(w->a, p, "protocol", "TCP");
}

static void check_addresses(struct write *w, const struct field *f, const struct json *list)
{
    struct field_errors *e = &w->errors;
    int64_t i = 0;
    for (const struct json *a = json_first(list); a; a = a->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str host = json_path_str(a, "hostname");
        const struct json *node = json_get(a, "nodeName");
        if (ip_validate(e, FIELD(at, "ip"), json_path_str(a, "ip"), json_get(w->old, "subsets")))
            ip_warn(w, FIELD(at, "ip"), json_path_str(a, "ip"));
        if (host.n)
            field_check_name(e, FIELD(at, "hostname"), host, names_dns1123_label);
        if (!json_absent(node))
            field_check_name(e, FIELD(at, "nodeName"), json_str(node), names_dns1123_subdomain);
        if (!own_endpoints(w))
            common_ip_validate(e, FIELD(at, "ip"), json_path_str(a, "ip"));
    }
}

static void check_port(struct field_errors *e, const struct field *f, const struct json *port, bool many)
{
    struct str name = json_path_str(port, "name");
    int64_t number = json_path_i64(port, "port", 0);
    if (many && !name.n)
        field_required(e, FIELD(f, "name"), NULL);
    else if (name.n)
        field_check_name(e, FIELD(f, "name"), name, names_dns1123_label);
    if (names_port_number(number))
        field_invalid_int(e, FIELD(f, "port"), number, names_port_number(number));
    field_check_enum(e, FIELD(f, "protocol"), json_get(port, "protocol"), protocols);
    check_app_protocol(e, f, port);
}

static void validate_endpoints(struct write *w)
{
    int64_t i = 0;
    for (const struct json *s = json_first(json_get(w->object, "subsets")); s; s = s->next, i++) {
        const struct field *f = FIELD_AT(FIELD(NULL, "subsets"), i);
        const struct json *ports = json_get(s, "ports");
        int64_t k = 0;
        if (!json_count(json_get(s, "addresses")) && !json_count(json_get(s, "notReadyAddresses")))
            field_required(&w->errors, f, "must specify `addresses` or `notReadyAddresses`");
        check_addresses(w, FIELD(f, "addresses"), json_get(s, "addresses"));
        check_addresses(w, FIELD(f, "notReadyAddresses"), json_get(s, "notReadyAddresses"));
        for (const struct json *p = json_first(ports); p; p = p->next)
            check_port(&w->errors, FIELD_AT(FIELD(f, "ports"), k++), p, json_count(ports) > 1);
    }
}

const struct kind kind_endpoints = {
    .group = "",
    .resource = "endpoints",
    .flags = KIND_CREATE_ON_UPDATE,
    .set_defaults = set_endpoints,
    .validate = validate_endpoints,
};

/* ---- slices ---- */

static void set_slice(struct write *w)
{
    for (struct json *p = json_first(json_get(w->object, "ports")); p; p = p->next) {
        set_missing(w->a, p, "name", "");
        set_missing(w->a, p, "protocol", "TCP");
    }
}

/* At least two names between dots. */
static void check_domain(struct field_errors *e, const struct field *f, struct str name)
{
    if (name.n && name.p[name.n - 1] == '.')
        name.n--;
    if (!name.n)
        field_required(e, f, NULL);
    else if (names_dns1123_subdomain(name))
        field_check_name(e, f, name, names_dns1123_subdomain);
    else if (str_find_byte(name, '.') < 0)
        field_invalid_str(e, f, name,
                          "should be a domain with at least two segments separated by dots");
}

static void check_address(struct write *w, const struct field *f, struct str type, struct str address)
{
    bool six = str_find_byte(address, ':') >= 0;
    if (str_is(type, "FQDN"))
        check_domain(&w->errors, f, address);
    if (!str_is(type, "IPv4") && !str_is(type, "IPv6"))
        return;
    if (!ip_validate_canonical(&w->errors, f, address, json_get(w->old, "endpoints")))
        return;
    if (six != str_is(type, "IPv6"))
        field_invalid_str(&w->errors, f->up, address, six ? "must be an IPv4 address" : "must be an IPv6 address");
    if (!own_endpoints(w))
        common_ip_validate(&w->errors, f, address);
}

static void check_hints(struct field_errors *e, const struct field *f, const struct json *zones,
                        const char *(*rule)(struct str))
{
    int64_t i = 0;
    if (json_count(zones) > HINTS_MOST) {
        field_too_many(e, f, json_count(zones), HINTS_MOST);
        return;
    }
    for (const struct json *z = json_first(zones); z; z = z->next, i++) {
        const struct field *at = FIELD(FIELD_AT(f, i), "name");
        struct str name = json_path_str(z, "name");
        const struct json *o = json_first(zones);
        while (o != z && !str_eq(json_path_str(o, "name"), name))
            o = o->next;
        if (o != z)
            field_duplicate(e, at, name);
        field_check_name(e, at, name, rule);
    }
}

static void check_endpoint(struct write *w, const struct field *f, struct str type,
                           const struct json *p)
{
    struct field_errors *e = &w->errors;
    const struct json *addresses = json_get(p, "addresses"), *node = json_get(p, "nodeName"),
                      *host = json_get(p, "hostname");
    int64_t i = 0;
    if (!json_count(addresses))
        field_required(e, FIELD(f, "addresses"), "must contain at least 1 address");
    else if (json_count(addresses) > ADDRESSES_MOST)
        field_too_many(e, FIELD(f, "addresses"), json_count(addresses), ADDRESSES_MOST);
    for (const struct json *a = json_first(addresses); a; a = a->next)
        check_address(w, FIELD_AT(FIELD(f, "addresses"), i++), type, json_str(a));
    if (!json_absent(node))
        field_check_name(e, FIELD(f, "nodeName"), json_str(node), names_dns1123_subdomain);
    if (!json_absent(host))
        field_check_name(e, FIELD(f, "hostname"), json_str(host), names_dns1123_label);
    check_hints(e, FIELD(FIELD(f, "hints"), "forZones"), json_path(p, "hints.forZones"), names_label_value);
    check_hints(e, FIELD(FIELD(f, "hints"), "forNodes"), json_path(p, "hints.forNodes"), names_dns1123_subdomain);
}

static void check_slice_ports(struct field_errors *e, const struct field *f, const struct json *ports)
{
    int64_t i = 0;
    if (json_count(ports) > PORTS_MOST) {
        field_too_many(e, f, json_count(ports), PORTS_MOST);
        return;
    }
    CLEANUP_JSON_LIST_INDEX struct json_list_index index = json_list_index_of(ports, "name");
    for (const struct json *p = json_first(ports); p; p = p->next, i++) {
        struct str name = json_path_str(p, "name");
        const struct field *at = FIELD_AT(f, i);
        if (name.n)
            field_check_name(e, FIELD(at, "name"), name, names_dns1123_label);
        const struct json *o = json_list_index_get(&index, name);
        if (o != p)
            field_duplicate(e, FIELD(at, "name"), name);
        field_check_choice(e, FIELD(at, "protocol"), json_get(p, "protocol"), protocols);
        check_app_protocol(e, at, p);
    }
}

static void validate_slice(struct write *w)
{
    static const char *const types[] = {"FQDN", "IPv4", "IPv6", NULL};
    const struct field *f = FIELD(NULL, "endpoints");
    const struct json *endpoints = json_get(w->object, "endpoints"),
                      *type = json_get(w->object, "addressType");
    int64_t i = 0;
    field_check_enum(&w->errors, FIELD(NULL, "addressType"), type, types);
    if (json_count(endpoints) > ENDPOINTS_MOST)
        field_too_many(&w->errors, f, json_count(endpoints), ENDPOINTS_MOST);
    else if (w->is_create || !json_equal(endpoints, json_get(w->old, "endpoints")))
        for (const struct json *p = json_first(endpoints); p; p = p->next)
            check_endpoint(w, FIELD_AT(f, i++), json_str(type), p);
    if (w->is_create && str_is(json_str(type), "FQDN"))
        request_warn(w->r, "spec.addressType: FQDN endpoints are deprecated");
    check_slice_ports(&w->errors, FIELD(NULL, "ports"), json_get(w->object, "ports"));
}

static void update_slice(struct write *w)
{
    field_check_immutable(&w->errors, FIELD(NULL, "addressType"),
                          json_get(w->object, "addressType"), json_get(w->old, "addressType"));
}

/* deprecatedTopology cannot be written through v1. */
static void drop_topology(struct write *w)
{
    const struct json *endpoints = json_get(w->object, "endpoints");
    if (json_equal(endpoints, json_get(w->old, "endpoints")))
        return;
    for (struct json *e = json_first(endpoints); e; e = e->next)
        json_remove(e, "deprecatedTopology");
}

/* generation counts changes of labels, endpoints and ports, which lie outside a spec. */
static void prepare_slice(struct write *w)
{
    static const char *const parts[] = {"endpoints", "ports", "metadata.labels"};
    bool same = true;
    for (size_t i = 0; i < 3; i++)
        same = same && json_equal(json_path(w->object, parts[i]), json_path(w->old, parts[i]));
    drop_topology(w);
    if (!same)
        json_set_i64(w->a, json_get(w->object, "metadata"), "generation",
                     json_path_i64(w->old, "metadata.generation", 0) + 1);
}

const struct kind kind_endpoint_slice = {
    .group = "discovery.k8s.io",
    .resource = "endpointslices",
    .flags = KIND_GENERATION,
    .set_defaults = set_slice,
    .prepare_create = drop_topology,
    .prepare_update = prepare_slice,
    .validate = validate_slice,
    .validate_update = update_slice,
};
