/* BackendTLSPolicies: applies them to the backends of routes, and writes their status for each
 * Gateway that has such a route. Source: GEP-1897. */
#include "controlplane/controllers/ingress/routing.h"

enum { STATUS_ANCESTORS = 16 }; /* Gateway API's bound */

static bool names_service(const struct json *target, struct str service)
{
    return !json_path_str(target, "group").n && str_is(json_path_str(target, "kind"), "Service") &&
           str_eq(json_path_str(target, "name"), service);
}

static bool is_older(const struct json *a, const struct json *b)
{
    const int order = str_cmp(json_path_str(a, "metadata.creationTimestamp"),
                              json_path_str(b, "metadata.creationTimestamp"));
    return (order ? order
                  : str_cmp(json_path_str(a, "metadata.name"), json_path_str(b, "metadata.name"))) <
           0;
}

/* Of those for exactly this section; an empty one is the whole Service. */
static const struct json *oldest_for(const struct json *policies, struct str service,
                                     struct str section)
{
    const struct json *oldest = NULL;
    JSON_EACH (policy, policies)
        JSON_EACH (target, json_path(policy, "spec.targetRefs"))
            if (names_service(target, service) &&
                str_eq(json_path_str(target, "sectionName"), section) &&
                (!oldest || is_older(policy, oldest)))
                oldest = policy;
    return oldest;
}

/* NULL: one is invalid. */
static const char *names_of(struct job *j, const struct json *validation)
{
    const char *names = "";
    JSON_EACH (entry, json_get(validation, "subjectAltNames")) {
        const bool uri = str_is(json_path_str(entry, "type"), "URI");
        const struct str name = json_path_str(entry, uri ? "uri" : "hostname");
        if (!name.n || !is_visible(name) || uri != (str_find_byte(name, ':') >= 0))
            return NULL;
        names = job_text(j, "%s%s%s", names, *names ? "\n" : "", name.p);
    }
    return names;
}

/* Returns whether it is accepted. *references is set in any case. */
static struct verdict read_policy(struct job *j, const struct json *policy,
                                  struct backend_tls_spec *spec, struct verdict *references)
{
    const struct json *validation = json_path(policy, "spec.validation"),
                      *named = json_get(validation, "caCertificateRefs");
    const struct str well_known = json_path_str(validation, "wellKnownCACertificates");
    const struct ca_bundle bundle = ca_bundle_read(j, policy, named, "InvalidKind");
    const char *names = names_of(j, validation);
    *references = bundle.problem;
    if (json_count(named) ? well_known.n : !str_is(well_known, "System"))
        return (struct verdict){"Invalid",
                                "Set either caCertificateRefs, or wellKnownCACertificates: System"};
    if (json_count(named) && !bundle.pem.n)
        return (struct verdict){"NoValidCACertificate", bundle.problem.message};
    if (!names)
        return (struct verdict){
            "Invalid",
            "Each of subjectAltNames needs a hostname or an absolute uri, as its type says"};
    spec->server_name = json_path_cstr(validation, "hostname");
    spec->trust = bundle.pem;
    spec->names = str_of(names);
    return (struct verdict){0};
}

bool backend_policy_apply(struct job *j, const struct json *reference, const struct variant *v,
                          struct json *backend)
{
    const char *namespace = reference_namespace(reference, j->object);
    const struct str name = json_path_str(reference, "name");
    const struct json *policies = job_list(j, KIND_BACKEND_POLICY, namespace);
    struct backend_tls_spec spec = {0};
    struct verdict references;
    if (!json_count(policies))
        return true;
    JSON_EACH (policy, policies)
        JSON_EACH (target, json_path(policy, "spec.targetRefs"))
            if (names_service(target, name))
                job_add_name(
                    j, v->policies,
                    job_text(j, "%s/%s", namespace, json_path_cstr(policy, "metadata.name")));
    const struct json *port = service_port(j, job_view(j, KIND_SERVICE, namespace, name.p),
                                           json_get(reference, "port")),
                      *policy = oldest_for(policies, name, json_path_str(port, "name"));
    if (!policy && !(policy = oldest_for(policies, name, STR(""))))
        return true;
    struct verdict problem = read_policy(j, policy, &spec, &references);
    if (!problem.reason)
        problem = gateway_identity(j, v->gateway, &spec);
    if (problem.reason)
        job_problem(
            j,
            job_text(
                j,
                "Service %s/%s gets no requests because BackendTLSPolicy %s cannot be applied: %s",
                namespace, name.p, json_path_cstr(policy, "metadata.name"), problem.message));
    else
        backend_verify(j, backend, &spec);
    return !problem.reason;
}

/* ---- status ---- */

static struct verdict check_targets(struct job *j)
{
    const struct json *policies = job_list(j, KIND_BACKEND_POLICY, j->namespace);
    JSON_EACH (target, json_path(j->object, "spec.targetRefs")) {
        const struct str name = json_path_str(target, "name");
        const struct json *section = json_get(target, "sectionName"),
                          *service = job_view(j, KIND_SERVICE, j->namespace, name.p);
        if (!names_service(target, name))
            return (struct verdict){"Invalid", "Only Services can be targets"};
        if (!service || (section && !service_port(j, service, section)))
            return (struct verdict){"TargetNotFound",
                                    job_text(j,
                                             service
                                                 ? "Service %s has no TCP port of that sectionName"
                                                 : "Service %s not found",
                                             name.p)};
        const char *oldest =
            json_path_cstr(oldest_for(policies, name, json_str(section)), "metadata.name");
        if (!cstr_eq(oldest, j->name))
            return (struct verdict){
                "Conflicted",
                job_text(j, "The older BackendTLSPolicy %s applies to Service %s", oldest, name.p)};
    }
    return (struct verdict){0};
}

static const char *gateway_of(struct job *j, const struct json *entry)
{
    return str_is(json_path_str(entry, "controllerName"), ROUTING_CONTROLLER)
               ? job_text(j, "%s/%s", json_path_cstr(entry, "ancestorRef.namespace"),
                          json_path_cstr(entry, "ancestorRef.name"))
               : NULL;
}

static void add_ancestor(struct job *j, struct str gateway)
{
    struct str namespace;
    if (json_count(json_get(j->status, "ancestors")) >= STATUS_ANCESTORS) {
        job_problem(j, "The policy applies to more Gateways than its status can list");
        return;
    }
    struct json *entry = job_append(j, j->status, "ancestors"),
                *reference = json_object_at(j->a, entry, "ancestorRef");
    str_split(&gateway, '/', &namespace);
    json_set_cstr(j->a, reference, "group", GATEWAY_GROUP);
    json_set_cstr(j->a, reference, "kind", "Gateway");
    json_set_str(j->a, reference, "namespace", namespace);
    json_set_str(j->a, reference, "name", gateway);
    json_set_cstr(j->a, entry, "controllerName", ROUTING_CONTROLLER);
}

void backend_policy_job(struct job *j)
{
    struct json *gateways = claims_at_policy(j), *entries = json_get(j->status, "ancestors");
    struct backend_tls_spec unused = {0};
    struct verdict references;
    const bool used = json_count(gateways);
    for (uint32_t i = json_count(entries); i-- > 0;) {
        const char *gateway = gateway_of(j, json_at(entries, i));
        if (gateway && !json_remove(gateways, gateway))
            json_remove_at(entries, i);
    }
    if (!used)
        return;
    JSON_EACH (gateway, gateways)
        add_ancestor(j, gateway->key);
    struct verdict accepted = read_policy(j, j->object, &unused, &references);
    if (!accepted.reason)
        accepted = check_targets(j);
    for (struct json *entry = json_first(json_get(j->status, "ancestors")); entry;
         entry = entry->next)
        if (gateway_of(j, entry)) {
            condition_put(j, entry, "Accepted", accepted);
            condition_put(j, entry, "ResolvedRefs", references);
        }
    if (json_count(json_path(j->object, "spec.options")))
        job_problem(j, "spec.options is ignored: there are none");
}
