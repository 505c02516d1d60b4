/* Attaches routes of all kinds to listeners and writes their status. Status
 * entries of other controllers are preserved. */
#include "controlplane/controllers/ingress/dedicated.h"
#include "lib/codec/selector.h"

enum { STATUS_PARENTS = 32 }; /* Gateway API's bound */

enum attachment { NO_SUCH_LISTENER, NOT_ALLOWED, NO_COMMON_HOST, HOST_TAKEN, ATTACHED };

static bool allows_namespace(struct job *j, const struct json *gateway, const struct json *listener)
{
    const struct json *rule = json_path(listener, "allowedRoutes.namespaces");
    struct selector selector;
    if (str_is(json_path_str(rule, "from"), "Selector"))
        return selector_from_object(j->a, json_get(rule, "selector"), &selector, NULL) == 0 &&
               selector_matches(&selector, json_path(job_view(j, KIND_NAMESPACE, "", j->namespace),
                                                     "metadata.labels"));
    return str_is(json_path_str(rule, "from"), "All") ||
           str_is(json_path_str(gateway, "metadata.namespace"), j->namespace);
}

static bool covers(const char *wide, const char *narrow)
{
    return !*wide || cstr_eq(wide, narrow) ||
           (*wide == '*' && str_ends(str_of(narrow), str_of(wide + 1)));
}

static enum route_layer layer_of(const struct json *listener)
{
    const struct str protocol = json_path_str(listener, "protocol");
    if (str_is(protocol, "TCP"))
        return ROUTE_STREAM;
    if (listener_is_udp(listener))
        return ROUTE_DATAGRAM;
    if (!str_is(protocol, "TLS"))
        return str_is(protocol, "HTTP") ? ROUTE_HTTP : ROUTE_HTTPS;
    return str_is(json_path_str(listener, "tls.mode"), "Passthrough") ? ROUTE_HANDSHAKE
                                                                      : ROUTE_STREAM;
}

/* Finds it among those that follow `first`, or appends it as a copy of that one. */
static struct variant *variant_for(struct job *j, struct variant *first, const struct json *gateway,
                                   const struct json *listener)
{
    const struct json *validation = client_validation(gateway, listener);
    const char *auth = validation ? client_validation_name(j, gateway, listener) : "";
    const bool passthrough = layer_of(listener) == ROUTE_HANDSHAKE || j->kind == KIND_TCP_ROUTE ||
                             j->kind == KIND_UDP_ROUTE;
    struct variant **at = &first->next;
    if (!json_path(gateway, "spec.tls.backend.clientCertificateRef"))
        gateway = NULL;
    for (; *at; at = &(*at)->next)
        if ((*at)->passthrough == passthrough &&
            str_is(json_path_str((*at)->base, "clientAuth"), auth) &&
            str_eq(json_path_str((*at)->gateway, "metadata.uid"),
                   json_path_str(gateway, "metadata.uid")))
            return *at;
    struct variant *v = arena_alloc(j->a, sizeof *v);
    if (!v)
        return first;
    *v = (struct variant){json_clone(j->a, first->base),
                          gateway,
                          passthrough,
                          first->references,
                          first->policies,
                          NULL};
    if (*auth)
        json_set_cstr(j->a, v->base, "clientAuth", auth);
    return *at = v;
}

static enum attachment add_common_host(struct job *j, const struct json *gateway,
                                       const struct json *listener, const char *host,
                                       struct variant *variants)
{
    const char *own = json_path_cstr(listener, "hostname"), *common = covers(own, host)   ? host
                                                                      : covers(host, own) ? own
                                                                                          : NULL;
    j->scope = gateway_placement(gateway) == PLACEMENT_DEDICATED
                   ? listener_scope(j, gateway, listener)
                   : NULL;
    if (!common || (!j->scope && !claim_host(j, common, true)))
        return common ? HOST_TAKEN : NO_COMMON_HOST;
    if (variants)
        route_add_site(j, variant_for(j, variants, gateway, listener)->base, layer_of(listener),
                       json_path_i64(listener, "port", 0), common);
    return ATTACHED;
}

static bool agrees(const struct json *wanted, const struct json *fact)
{
    return !wanted || json_equal(wanted, fact);
}

static enum attachment further(enum attachment a, enum attachment b)
{
    return a > b ? a : b;
}

/* `variants`, unless NULL, get the sites. */
static enum attachment attach_at(struct job *j, const struct json *parent,
                                 const struct json *gateway, const struct json *listener,
                                 struct variant *variants)
{
    const struct json *hosts = json_path(j->object, "spec.hostnames");
    if (!agrees(json_get(parent, "sectionName"), json_get(listener, "name")) ||
        !agrees(json_get(parent, "port"), json_get(listener, "port")))
        return NO_SUCH_LISTENER;
    if (!json_get(listener_kinds(j, gateway, listener), routing_kind_name(j->kind)) ||
        !allows_namespace(j, gateway, listener))
        return NOT_ALLOWED;
    enum attachment best =
        json_count(hosts) ? NO_COMMON_HOST : add_common_host(j, gateway, listener, "", variants);
    JSON_EACH (host, hosts)
        best = further(best, add_common_host(j, gateway, listener, json_cstr(host), variants));
    if (best == ATTACHED)
        claim_listener(j, gateway, listener);
    return best;
}

static const struct json *gateway_of(struct job *j, const struct json *parent)
{
    return is_gateway_reference(parent)
               ? job_view(j, KIND_GATEWAY, reference_namespace(parent, j->object),
                          json_path_cstr(parent, "name"))
               : NULL;
}

/* How far it gets at best; -1: the parent is not ours. */
static int attach(struct job *j, const struct json *parent, struct variant *variants)
{
    const struct json *gateway = gateway_of(j, parent);
    enum attachment best = NO_SUCH_LISTENER;
    const struct json *class =
        gateway ? class_get(j, KIND_GATEWAY_CLASS, json_path_cstr(gateway, "spec.gatewayClassName"))
                : NULL;
    if (!class)
        return -1;
    j->waiting |= gateway_placement(gateway) == PLACEMENT_UNDECIDED; /* for the Gateway's job */
    j->external &= class_allows_external(class);
    JSON_EACH (listener, json_path(gateway, "spec.listeners"))
        best = further(best, attach_at(j, parent, gateway, listener, variants));
    return (int)best;
}

static bool is_ours(const struct json *entry)
{
    return str_is(json_path_str(entry, "controllerName"), ROUTING_CONTROLLER);
}

/* NULL: the status is full. */
static struct json *entry_for(struct job *j, const struct json *parent)
{
    struct json *entry = json_first(json_get(j->status, "parents"));
    while (entry && !(is_ours(entry) && json_equal(json_get(entry, "parentRef"), parent)))
        entry = entry->next;
    if (!entry && json_count(json_get(j->status, "parents")) >= STATUS_PARENTS) {
        job_problem(j, "status.parents has no room for all Gateways: remove the entries of "
                       "controllers that no longer serve this route");
    } else if (!entry) {
        entry = job_append(j, j->status, "parents");
        job_copy(j, entry, "parentRef", parent);
        json_set_cstr(j->a, entry, "controllerName", ROUTING_CONTROLLER);
    }
    return entry;
}

static void drop_former_entries(struct job *j, const struct json *parents)
{
    struct json *entries = json_get(j->status, "parents");
    for (uint32_t i = json_count(entries); i-- > 0;) {
        bool stays = !is_ours(json_at(entries, i));
        JSON_EACH (parent, parents)
            stays |= json_equal(parent, json_get(json_at(entries, i), "parentRef"));
        if (!stays)
            json_remove_at(entries, i);
    }
}

/* Without any site, the rules are still checked. Returns what is not supported. */
static struct verdict compile_rules(struct job *j, const struct variant *first)
{
    struct verdict problem = {0};
    for (const struct variant *v = first->next ? first->next : first; v; v = v->next) {
        unsigned index = 0;
        JSON_EACH (rule, json_path(j->object, "spec.rules")) {
            const char *why = rule_compile(j, rule, v);
            if (why)
                problem =
                    (struct verdict){"UnsupportedValue",
                                     job_text(j, "spec.rules[%u] is not served: %s", index, why)};
            index++;
        }
    }
    if (!first->next) {
        json_remove(j->set, "routes");
        json_remove(j->set, "backendTLS");
    }
    return problem;
}

void route_job(struct job *j)
{
    struct verdict references = {0},
                   verdicts[ATTACHED + 1] = {
                       [NO_SUCH_LISTENER] = {"NoMatchingParent",
                                             "The Gateway has no listener with that name and port"},
                       [NOT_ALLOWED] = {"NotAllowedByListeners",
                                        "No listener allows this kind from this namespace"},
                       [NO_COMMON_HOST] = {"NoMatchingListenerHostname",
                                           "No listener matches the route's hostnames"},
                       [HOST_TAKEN] =
                           {"HostnameTaken",
                            "An Ingress in another namespace already uses the route's hostnames"},
                   };
    struct json *parents = json_new(j->a, JSON_ARRAY);
    struct variant first = {.base = json_new(j->a, JSON_OBJECT),
                            .references = &references,
                            .policies = json_new(j->a, JSON_OBJECT)};
    j->external = true;
    json_set_bool(j->a, first.base, "anyDepth", true);
    JSON_EACH (parent, json_path(j->object, "spec.parentRefs"))
        if (attach(j, parent, &first) >= 0)
            json_append(j->a, parents, json_clone(j->a, parent));
    if (json_count(parents))
        verdicts[ATTACHED] = compile_rules(j, &first);
    drop_former_entries(j, parents);
    JSON_EACH (parent, parents) {
        struct json *entry = entry_for(j, parent);
        int got = attach(j, parent, NULL);
        JSON_EACH (policy, got == ATTACHED ? first.policies : NULL)
            claim_policy(j, policy->key.p, gateway_of(j, parent));
        if (!entry)
            continue;
        condition_put(j, entry, "Accepted", verdicts[got < 0 ? NO_SUCH_LISTENER : got]);
        condition_put(j, entry, "ResolvedRefs", references);
    }
}
