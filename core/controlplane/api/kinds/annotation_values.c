/* See annotation_values.h. */
#include "controlplane/api/kinds/annotation_values.h"

#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/local.h"
#include "controlplane/api/metrics/costs.h"
#include "kube/machine_api/cluster_switch.h"
#include "kube/machine_api/ingress_settings.h"
#include "kube/machine_api/route_set.h"
#include "kube/object_restore/object.h"
#include "kube/schema/gateway_api.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"
#include "lib/codec/names.h"
#include "lib/codec/pem.h"
#include "lib/net/http/http_url.h"
#include "lib/port/runtime.h"
#include "lib/port/tunnel.h"

#define OWN "machine.keelson.dev/"

/* ---- rules: what is wrong with a value that is not empty, or NULL ---- */

static const char *boolean_rule(struct str value)
{
    return str_is(value, "true") || str_is(value, "false") ? NULL : "must be true or false";
}

static const char *copy_mode_rule(struct str value)
{
    return str_is(value, "consistent") || str_is(value, "live") ? NULL
                                                                : "must be consistent or live";
}

static const char *pause_rule(struct str value)
{
    _Static_assert(STORAGE_LONGEST_PAUSE_S == 30, "the message names it");
    int64_t seconds;
    return str_to_i64(value, &seconds) == 0 && seconds >= 1 && seconds <= STORAGE_LONGEST_PAUSE_S
               ? NULL
               : "must be a number from 1 to 30";
}

static const char *switch_rule(struct str value)
{
    return str_is(value, "auto") || str_is(value, "always") || str_is(value, "never")
               ? NULL
               : "must be auto, always or never";
}

static const char *tunnel_rule(struct str value)
{
    return tunnel_named(value) != TUNNEL_KINDS ? NULL
                                               : "must be auto, vxlan, ipip, gre, udp or wireguard";
}

/* Only the node knows which networks there are. */
static const char *networks_rule(struct str rest)
{
    _Static_assert(RUNTIME_MAX_ADDRS == 4, "the message names it");
    struct str entry, name;
    struct net_addr addr;
    for (int count = 1; rest.n && str_split(&rest, ',', &entry); count++) {
        if (count > RUNTIME_MAX_ADDRS)
            return "may name at most 4 networks";
        if (!str_split(&entry, '=', &name) || !str_trim(name).n ||
            (str_trim(entry).n && net_addr_parse(str_trim(entry), false, &addr) < 0))
            return "must be a list of NETWORK or NETWORK=ADDRESS, separated by commas";
    }
    return NULL;
}

static const char *hold_rule(struct str value)
{
    return str_is(value, "true") ? NULL : "must be true: any value holds the claim's pods";
}

static const char *price_rule(struct str value)
{
    double price;
    return costs_price_parse(value, &price) ? NULL : "must be an hourly price, like 0.03";
}

static const char *port_rule(struct str value)
{
    int64_t port;
    return ingress_port_parse(value, &port) ? NULL : "must be a port, or 0 for none";
}

static const char *count_rule(struct str value)
{
    int64_t count;
    return ingress_count_parse(value, &count) ? NULL : "must be a number";
}

static const char *ranges_rule(struct str value)
{
    CLEANUP_ARENA struct arena a;
    struct json *list;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return ingress_ranges_parse(&a, value, &list) ? NULL
                                                  : "must be a comma-separated list of CIDRs";
}

static const char *annotations_rule(struct str value)
{
    CLEANUP_ARENA struct arena a;
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return ingress_annotations_parse(&a, value, &object) ? NULL
                                                         : "must be a JSON object of strings";
}

static const char *placement_rule(struct str value)
{
    return str_is(value, "dedicated") || str_is(value, "nodes") ? NULL
                                                                : "must be dedicated or nodes";
}

static const char *addresses_rule(struct str rest)
{
    struct str entry;
    struct net_addr addr;
    if (!placement_rule(rest))
        return NULL;
    while (str_split(&rest, ',', &entry))
        if (str_trim(entry).n && net_addr_parse(str_trim(entry), false, &addr) < 0)
            return "must be dedicated, nodes, or a comma-separated list of IP addresses";
    return NULL;
}

static const char *https_rule(struct str value)
{
    struct http_url url;
    return http_url_parse(value, &url, NULL) == 0 && url.https ? NULL : "must be an https URL";
}

static const char *pem_rule(struct str value)
{
    struct pem_block block;
    return pem_next(&value, &block, NULL) == 0 ? NULL : "must be certificates in PEM";
}

struct annotation {
    const char *key; /* NULL ends a list */
    const char *(*rule)(struct str value);
    bool is_harmless; /* the object can work with a bad value, which only gets a warning */
};

static const struct annotation of_any_kind[] = {{OWN "trial-exempt", boolean_rule, true}, {0}};
static const struct annotation of_pod[] = {{OWN "networks", networks_rule, false}, {0}};
static const struct annotation of_claim[] = {{STORAGE_COPY_MODE, copy_mode_rule, false},
                                             {STORAGE_MAX_PAUSE_SECONDS, pause_rule, false},
                                             {STORAGE_ENCRYPTED, boolean_rule, false},
                                             {VOLUME_RESTORE_HOLD, hold_rule, true},
                                             {0}};
static const struct annotation of_volume[] = {{STORAGE_ENCRYPTED, boolean_rule, false},
                                              {STORAGE_KEEP_DELETED, boolean_rule, true},
                                              {COST_ANNOTATION "storage", price_rule, true},
                                              {0}};
static const struct annotation of_storage_class[] = {{COST_ANNOTATION "storage", price_rule, true},
                                                     {0}};
static const struct annotation of_service[] = {{OWN "address-pool", names_dns1123_subdomain, false},
                                               {OWN "metallb-annotations", boolean_rule, true},
                                               {0}};
static const struct annotation of_node[] = {
    {OWN "tunnel", tunnel_rule, false},           {COST_ANNOTATION "cpu", price_rule, true},
    {COST_ANNOTATION "memory", price_rule, true}, {COST_ANNOTATION "gpu", price_rule, true},
    {COST_ANNOTATION "total", price_rule, true},  {0}};
static const struct annotation of_namespace[] = {{SWITCH_CLASSLESS_INGRESS, switch_rule, true},
                                                 {SWITCH_NODE_LOAD_BALANCERS, switch_rule, true},
                                                 {SWITCH_OWNER_CHANGES, switch_rule, true},
                                                 {SWITCH_EARLY_EVICTION, switch_rule, true},
                                                 {0}};
/* IngressClass and GatewayClass */
static const struct annotation of_class[] = {
    {INGRESS_ANNOTATION "http-port", port_rule, true},
    {INGRESS_ANNOTATION "https-port", port_rule, true},
    {INGRESS_ANNOTATION "load-balancer-class", names_qualified, true},
    {INGRESS_ANNOTATION "service-annotations", annotations_rule, true},
    {INGRESS_ANNOTATION "metrics-port", port_rule, true},
    {INGRESS_ANNOTATION "metrics-from", ranges_rule, true},
    {INGRESS_ANNOTATION "proxy-protocol-from", ranges_rule, true},
    {INGRESS_ANNOTATION "trusted-proxies", ranges_rule, true},
    {INGRESS_ANNOTATION "client-connections", count_rule, true},
    {INGRESS_ANNOTATION "access-log", boolean_rule, true},
    {INGRESS_ANNOTATION "shared-hosts", boolean_rule, true},
    {INGRESS_ANNOTATION "external-names", boolean_rule, true},
    {INGRESS_ANNOTATION "node-ports", boolean_rule, true},
    {INGRESS_ANNOTATION "acme-directory", https_rule, true},
    {INGRESS_ANNOTATION "acme-trust", pem_rule, true},
    {0}};
static const struct annotation of_ingress_class[] = {
    {INGRESS_ANNOTATION "address", addresses_rule, true}, {0}};
static const struct annotation of_gateway[] = {{INGRESS_ANNOTATION "address", placement_rule, true},
                                               {0}};

/* ---- where they are ---- */

static bool is_copied(const struct write *w)
{
    if (api_local_sent(w->r) || user_in(&w->r->user, "system:nodes") ||
        str_is(url_param(&w->r->url, "fieldManager"), RESTORE_MANAGER))
        return true;
    for (const struct json *owner = json_first(json_path(w->object, "metadata.ownerReferences"));
         owner && w->is_create; owner = owner->next)
        if (json_path_bool(owner, "controller", false))
            return true;
    return false;
}

/* f: of `object` within the write's object; NULL for that itself. */
static void check(struct write *w, const struct field *f, const struct json *object,
                  const struct annotation *list)
{
    const struct json *all = json_get(json_get(object, "metadata"), "annotations");
    const struct field *at = FIELD(FIELD(f, "metadata"), "annotations");
    for (; all && list->key; list++) {
        const struct json *value = json_get(all, list->key);
        const char *fault = json_str(value).n ? list->rule(json_str(value)) : NULL;
        if (!fault || json_equal(value, json_get(field_value_at(w->old, at), list->key)))
            continue;
        const struct field *member = FIELD_KEY(at, str_of(list->key));
        if (list->is_harmless || is_copied(w))
            request_warn(w->r, "%s has an invalid value: it %s", field_text(w->a, member), fault);
        else
            field_faults(&w->errors, member, json_str(value), fault);
    }
}

static void check_pod(struct write *w, const struct field *f, const struct json *pod)
{
    const struct field *volumes = FIELD(FIELD(f, "spec"), "volumes");
    int64_t i = 0;
    check(w, f, pod, of_pod);
    if (f)
        check(w, f, pod, of_any_kind);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next, i++)
        check(w, FIELD(FIELD(FIELD_AT(volumes, i), "ephemeral"), "volumeClaimTemplate"),
              json_get(json_get(v, "ephemeral"), "volumeClaimTemplate"), of_claim);
}

static void check_workload(struct write *w, const struct field *f, const struct json *workload)
{
    const struct field *spec = FIELD(f, "spec"), *claims = FIELD(spec, "volumeClaimTemplates");
    int64_t i = 0;
    check_pod(w, FIELD(spec, "template"), json_path(workload, "spec.template"));
    for (const struct json *c = json_first(json_path(workload, "spec.volumeClaimTemplates")); c;
         c = c->next, i++)
        check(w, FIELD_AT(claims, i), c, of_claim);
}

static void check_core(struct write *w)
{
    static const struct {
        const char *resource;
        const struct annotation *list;
    } kinds[] = {{"persistentvolumeclaims", of_claim},
                 {"persistentvolumes", of_volume},
                 {"services", of_service},
                 {"nodes", of_node},
                 {"namespaces", of_namespace}};
    const struct str resource = w->r->url.resource;
    if (str_is(resource, "pods"))
        check_pod(w, NULL, w->object);
    else if (str_is(resource, "replicationcontrollers"))
        check_workload(w, NULL, w->object);
    else if (json_get(json_get(w->object, "metadata"), "annotations"))
        for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
            if (str_is(resource, kinds[i].resource))
                check(w, NULL, w->object, kinds[i].list);
}

static void warn_of_class_settings(struct write *w, const char *class_kind)
{
    const struct json *all = json_path(w->object, "metadata.annotations");
    for (const struct annotation *s = of_class; all && s->key; s++)
        if (json_get(all, s->key) && !json_get(json_path(w->old, "metadata.annotations"), s->key))
            request_warn(w->r, "the annotation %s has no effect here: set it on the %s", s->key,
                         class_kind);
}

static void check_routing(struct write *w)
{
    const struct str resource = w->r->url.resource;
    if (str_is(resource, "ingressclasses")) {
        check(w, NULL, w->object, of_class);
        check(w, NULL, w->object, of_ingress_class);
    } else if (str_is(resource, "gatewayclasses")) {
        check(w, NULL, w->object, of_class);
        check(w, NULL, w->object, of_gateway);
    } else if (str_is(resource, "gateways")) {
        check(w, NULL, w->object, of_gateway);
        warn_of_class_settings(w, "GatewayClass");
    } else if (str_is(resource, "ingresses")) {
        warn_of_class_settings(w, "IngressClass");
    }
}

void annotation_values_validate(struct write *w)
{
    const struct str group = w->r->url.group;
    check(w, NULL, w->object, of_any_kind);
    if (!group.n)
        check_core(w);
    else if (str_is(group, "batch") && str_is(w->r->url.resource, "cronjobs"))
        check_workload(w, FIELD(FIELD(NULL, "spec"), "jobTemplate"),
                       json_path(w->object, "spec.jobTemplate"));
    else if (str_is(group, "apps") || str_is(group, "batch"))
        check_workload(w, NULL, w->object);
    else if (str_is(group, "networking.k8s.io") || str_is(group, GATEWAY_GROUP))
        check_routing(w);
    else if (str_is(group, "storage.k8s.io") && str_is(w->r->url.resource, "storageclasses"))
        check(w, NULL, w->object, of_storage_class);
}
