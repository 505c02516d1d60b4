/* Reconciles Gateways. A Gateway's route set holds its ports and certificates. Source:
 * gateway-api.sigs.k8s.io, "API specification". */
#include "controlplane/controllers/ingress/dedicated.h"
#include "lib/codec/condition.h"

enum { STATUS_ADDRESSES = 16, STATUS_CONDITIONS = 8 }; /* Gateway API's bounds */

void gateway_condition_set(struct job *j, struct json *of, const char *type, bool holds,
                           const char *reason, const char *message)
{
    const struct json *conditions = json_get(of, "conditions");
    /* Gateway API forbids removing the conditions of others. */
    if (json_count(conditions) >= STATUS_CONDITIONS && !condition_list_find(conditions, type)) {
        job_problem(j, job_text(j,
                                "The status has no room for the condition %s: remove one that "
                                "another controller added",
                                type));
        return;
    }
    const struct condition_update update = {.type = type,
                                            .status = condition_status(holds),
                                            .reason = reason,
                                            .message = message ? message : "",
                                            .generation =
                                                json_path_i64(j->object, "metadata.generation", 0),
                                            .now = plan_now_text(j->plan)};
    condition_set(j->a, of, &update);
}

void condition_put(struct job *j, struct json *of, const char *type, struct verdict v)
{
    gateway_condition_set(j, of, type, !v.reason, v.reason ? v.reason : type, v.message);
}

const char *reference_namespace(const struct json *reference, const struct json *from)
{
    struct str named = json_path_str(reference, "namespace");
    return named.n ? named.p : json_path_cstr(from, "metadata.namespace");
}

static bool is_of(const struct json *reference, const char *group, const char *kind)
{
    return str_is(json_path_str(reference, "group"), group) &&
           str_is(json_path_str(reference, "kind"), kind);
}

bool is_gateway_reference(const struct json *parent)
{
    return is_of(parent, GATEWAY_GROUP, "Gateway");
}

static bool grants(const struct json *grant, const struct json *user, const char *kind,
                   const char *name)
{
    const char *group =
        str_is(json_path_str(user, "kind"), "Ingress") ? "networking.k8s.io" : GATEWAY_GROUP;
    bool from_here = false;
    JSON_EACH (from, json_path(grant, "spec.from"))
        from_here |=
            is_of(from, group, json_path_cstr(user, "kind")) &&
            str_eq(json_path_str(from, "namespace"), json_path_str(user, "metadata.namespace"));
    JSON_EACH (to, json_path(grant, "spec.to"))
        if (from_here && is_of(to, "", kind) &&
            (!json_get(to, "name") || str_is(json_path_str(to, "name"), name)))
            return true;
    return false;
}

struct verdict reference_check(struct job *j, const struct json *from, const struct json *reference,
                               const char *kind, const char *reason_if_other)
{
    const char *namespace = reference_namespace(reference, from),
               *name = json_path_cstr(reference, "name");
    /* Stored objects may lack the default. */
    if (!is_of(reference, "", json_get(reference, "kind") || !reference ? kind : ""))
        return (struct verdict){reason_if_other, job_text(j, "The reference must name a %s", kind)};
    if (cstr_eq(namespace, json_path_cstr(from, "metadata.namespace")))
        return (struct verdict){0};
    JSON_EACH (grant, job_list(j, KIND_GRANT, namespace))
        if (grants(grant, from, kind, name))
            return (struct verdict){0};
    return (struct verdict){
        "RefNotPermitted",
        job_text(j, "No ReferenceGrant in %s allows the %s %s", namespace, kind, name)};
}

static struct verdict check_gateway(const struct json *gateway)
{
    JSON_EACH (address, json_path(gateway, "spec.addresses"))
        if (!str_is(json_path_str(address, "type"), "IPAddress"))
            return (struct verdict){"UnsupportedAddress",
                                    "In spec.addresses, only the type IPAddress is supported"};
    return parameters_check(json_path(gateway, "spec.infrastructure.parametersRef"));
}

static bool supports_protocol(const struct json *listener, const char *protocol)
{
    return str_is(json_path_str(listener, "protocol"), protocol);
}

bool listener_is_udp(const struct json *listener)
{
    return supports_protocol(listener, "UDP");
}

static bool is_layer_4(const struct json *listener)
{
    return supports_protocol(listener, "TCP") || listener_is_udp(listener);
}

/* A port can have several listeners only of one such group. */
static int protocol_group(const struct json *listener)
{
    return is_layer_4(listener) ? 2 : supports_protocol(listener, "HTTP");
}

static struct verdict check_protocol(const struct job *j, const struct json *gateway,
                                     const struct json *listener)
{
    const bool dedicated = j->kind == KIND_GATEWAY
                               ? j->requests != NULL
                               : gateway_placement(gateway) == PLACEMENT_DEDICATED;
    const struct json *tls = json_get(listener, "tls");
    const bool passes = str_is(json_path_str(tls, "mode"), "Passthrough");
    if (json_count(json_get(tls, "options")) || json_get(tls, "frontendValidation"))
        return (struct verdict){"UnsupportedValue",
                                "In tls, only mode and certificateRefs are supported"};
    if (is_layer_4(listener) && !tls && !json_get(listener, "hostname"))
        return dedicated
                   ? (struct verdict){0}
                   : (struct verdict){
                         "UnsupportedProtocol",
                         "A TCP or UDP listener needs a dedicated address: set spec.addresses, or "
                         "create an AddressPool and annotate the Gateway with " DEDICATED_ADDRESS
                         "=dedicated"};
    if ((tls && supports_protocol(listener, "TLS")) ||
        (!passes && supports_protocol(listener, "HTTPS")) ||
        (!tls && supports_protocol(listener, "HTTP")))
        return (struct verdict){0};
    return (struct verdict){"UnsupportedProtocol",
                            "The supported protocols are HTTP, HTTPS with "
                            "mode Terminate, TLS with a mode, and TCP or UDP without hostname"};
}

static struct verdict check_conflict(struct job *j, const struct json *gateway,
                                     const struct json *listener)
{
    const struct str protocol = json_path_str(listener, "protocol");
    const struct str hostname = json_path_str(listener, "hostname");
    JSON_EACH (other, json_path(gateway, "spec.listeners")) {
        const bool same_host = str_eq(json_str(json_get(other, "hostname")), hostname);
        if (!same_host && str_eq(json_str(json_get(other, "protocol")), protocol))
            continue;
        if (other == listener || listener_is_udp(other) != listener_is_udp(listener) ||
            json_path_i64(other, "port", 0) != json_path_i64(listener, "port", 0) ||
            check_protocol(j, gateway, other).reason)
            continue;
        const bool differs = protocol_group(other) != protocol_group(listener);
        if (differs || same_host)
            return (struct verdict){differs ? "ProtocolConflict" : "HostnameConflict",
                                    job_text(j, "The listener cannot share its port with %s",
                                             json_path_cstr(other, "name"))};
    }
    return (struct verdict){0};
}

static struct json *read_kinds(struct job *j, const struct json *gateway,
                               const struct json *listener)
{
    const struct json *named = json_path(listener, "allowedRoutes.kinds");
    struct json *kinds = json_new(j->a, JSON_OBJECT);
    if (check_gateway(gateway).reason || check_protocol(j, gateway, listener).reason ||
        check_conflict(j, gateway, listener).reason)
        return kinds;
    for (enum routing_kind kind = KIND_HTTP_ROUTE; kind <= KIND_UDP_ROUTE; kind++) {
        bool allowed = !json_count(named);
        JSON_EACH (one, named)
            allowed |= is_of(one, GATEWAY_GROUP, routing_kind_name(kind));
        if (allowed && (kind == KIND_TLS_ROUTE) == supports_protocol(listener, "TLS") &&
            (kind == KIND_TCP_ROUTE) == supports_protocol(listener, "TCP") &&
            (kind == KIND_UDP_ROUTE) == listener_is_udp(listener))
            json_set_bool(j->a, kinds, routing_kind_name(kind), true);
    }
    return kinds;
}

struct json *listener_kinds(struct job *j, const struct json *gateway, const struct json *listener)
{
    bool new;
    if (gateway == j->object) /* its placement may still change */
        return read_kinds(j, gateway, listener);
    struct {
        struct json *kinds;
    } *memo = job_memo(j, job_text(j, "kinds %p", (const void *)listener), sizeof *memo, &new);
    if (memo && new)
        memo->kinds = read_kinds(j, gateway, listener);
    return memo ? memo->kinds : NULL;
}

/* clients: the CAs of an HTTPS listener that validates them, else empty. */
static struct verdict add_certificate(struct job *j, const struct json *listener,
                                      struct str clients)
{
    static const char invalid[] = "InvalidCertificateRef";
    const struct json *reference = json_first(json_path(listener, "tls.certificateRefs"));
    const char *namespace = reference_namespace(reference, j->object),
               *name = json_path_cstr(reference, "name"),
               *host = json_path_cstr(listener, "hostname"), *why;
    struct verdict v = reference_check(j, j->object, reference, "Secret", invalid);
    if (v.reason)
        return v;
    if (reference->next)
        job_problem(
            j,
            "Only the first of a listener's certificateRefs is used: add a listener for each host");
    if (cstr_eq(namespace, j->namespace))
        renewal_want(j, name, host);
    struct json *route = certificate_route(j, namespace, name, &why);
    if (!route)
        return (struct verdict){invalid, why};
    if (!j->scope) /* against later Ingresses: who may write Gateways is trusted */
        claim_certificate(j, host, json_path_i64(listener, "port", 0));
    json_set_bool(j->a, route, "anyDepth", true);
    if (supports_protocol(listener, "TLS"))
        json_set_bool(j->a, route, "stream", true);
    if (clients.n) {
        json_set(j->a, route, "clientCA", json_alias_str(j->a, clients));
        json_set_cstr(j->a, route, "clientAuth", client_validation_name(j, j->object, listener));
        json_set_bool(j->a, route, "clientOptional",
                      client_validation_is_optional(client_validation(j->object, listener)));
    }
    route_add_site(j, route, ROUTE_HANDSHAKE, json_path_i64(listener, "port", 0), host);
    return v;
}

static struct json *new_listener_status(struct job *j, const struct json *listener,
                                        const struct json *kinds)
{
    struct json *status = job_append(j, j->status, "listeners");
    job_copy(j, status, "name", json_get(listener, "name"));
    JSON_EACH (former, json_path(j->object, "status.listeners"))
        if (json_equal(json_get(former, "name"), json_get(listener, "name")))
            job_copy(j, status, "conditions", json_get(former, "conditions"));
    json_array_at(j->a, status, "supportedKinds");
    JSON_EACH (kind, kinds) {
        struct json *entry = job_append(j, status, "supportedKinds");
        json_set_cstr(j->a, entry, "group", GATEWAY_GROUP);
        json_set_str(j->a, entry, "kind", kind->key);
    }
    json_set_i64(j->a, status, "attachedRoutes", (int64_t)claims_at_listener(j, listener));
    return status;
}

#define IN_USE "in use on every ingress node: see keelson health"

struct listener_counts {
    uint32_t accepted, programmed;
};

static void add_listener(struct job *j, const struct json *listener, struct listener_counts *counts)
{
    const struct json *kinds = listener_kinds(j, j->object, listener),
                      *validation = client_validation(j->object, listener);
    const struct verdict conflict = check_conflict(j, j->object, listener);
    const struct ca_bundle clients = ca_bundle_read(
        j, j->object, json_get(validation, "caCertificateRefs"), "InvalidCACertificateKind");
    struct verdict accepted = conflict.reason ? conflict : check_protocol(j, j->object, listener),
                   references = {0};
    struct json *status = new_listener_status(j, listener, kinds);
    if (!accepted.reason && validation && !clients.pem.n)
        accepted = (struct verdict){"NoValidCACertificate",
                                    "spec.tls.frontend has no valid CA certificate for this port"};
    if (!accepted.reason && !protocol_group(listener) &&
        !str_is(json_path_str(listener, "tls.mode"), "Passthrough"))
        references = add_certificate(j, listener, clients.pem);
    const char *why = accepted.reason ? accepted.message : references.message;
    if (!why && listener_is_udp(listener))
        set_add_udp_port(j, json_path_i64(listener, "port", 0));
    else if (!why || (j->requests && !accepted.reason)) /* a certificate's issuer may need it */
        set_add_port(j, json_path_i64(listener, "port", 0));
    if (!references.reason)
        references = clients.problem;
    if (!why && json_count(kinds) < json_count(json_path(listener, "allowedRoutes.kinds")))
        references = (struct verdict){
            "InvalidRouteKinds",
            "allowedRoutes names a kind that the listener's protocol does not support"};
    /* It still counts as valid, so that it is served as soon as the port is free. */
    const bool taken =
        !why && !j->requests && nodes_all_lack_port(j, json_path_i64(listener, "port", 0));
    const struct verdict unavailable = {"PortUnavailable", "The port is " IN_USE};
    condition_put(j, status, "Accepted", taken ? unavailable : accepted);
    condition_put(j, status, "ResolvedRefs", references);
    condition_put(j, status, "Programmed",
                  taken ? (struct verdict){"Pending", unavailable.message}
                        : (struct verdict){why ? "Invalid" : NULL, why});
    gateway_condition_set(j, status, "Conflicted", conflict.reason,
                          conflict.reason ? conflict.reason : "NoConflicts", conflict.message);
    counts->accepted += !accepted.reason;
    counts->programmed += !why;
}

/* Returns what is missing. */
static struct verdict add_addresses(struct job *j)
{
    struct json *addresses = json_new(j->a, JSON_ARRAY);
    struct verdict v = {0};
    if (j->requests)
        v = requests_granted(j, j->object, j->requests, addresses);
    JSON_EACH (ip, j->requests ? NULL : nodes_addresses_with_ports(j, json_get(j->set, "ports")))
        job_copy(j, json_append(j->a, addresses, json_new(j->a, JSON_OBJECT)), "ip", ip);
    JSON_EACH (one, addresses) {
        if (json_count(json_get(j->status, "addresses")) == STATUS_ADDRESSES)
            break;
        struct json *address = job_append(j, j->status, "addresses");
        json_set_cstr(j->a, address, "type", json_get(one, "ip") ? "IPAddress" : "Hostname");
        job_copy(j, address, "value", json_first(one));
    }
    if (cstr_eq(v.reason, "Pending"))
        v.reason = "AddressNotAssigned";
    if (v.reason)
        return v;
    if (!json_count(nodes_addresses(j)))
        return (struct verdict){"AddressNotAssigned", "No ingress node is ready"};
    if (!json_count(nodes_addresses_with_ports(j, json_get(j->set, "ports"))))
        return (struct verdict){"AddressNotAssigned", "Its ports are " IN_USE};
    return v;
}

void gateway_job(struct job *j)
{
    const struct json *listeners = json_path(j->object, "spec.listeners");
    struct verdict v = check_gateway(j->object);
    struct listener_counts counts = {0};
    if (!(j->class =
              class_get(j, KIND_GATEWAY_CLASS, json_path_cstr(j->object, "spec.gatewayClassName"))))
        return;
    for (enum routing_kind kind = KIND_HTTP_ROUTE; kind <= KIND_UDP_ROUTE; kind++)
        job_cache(j, kind); /* which starts their jobs */
    gateway_place(j);
    json_remove(j->status, "listeners");
    json_remove(j->status, "addresses");
    JSON_EACH (listener, v.reason ? NULL : listeners)
        add_listener(j, listener, &counts);
    if (!v.reason && (!counts.accepted || counts.accepted < json_count(listeners)))
        v = (struct verdict){"ListenersNotValid", "See status.listeners"};
    gateway_condition_set(j, j->status, "Accepted", counts.accepted,
                          v.reason ? v.reason : "Accepted", v.message);
    if (counts.accepted)
        v = add_addresses(j);
    if (!counts.programmed)
        v = (struct verdict){"Invalid", "No listener is valid"};
    condition_put(j, j->status, "Programmed", v);
    gateway_tls_conditions(j);
    if (json_path(j->object, "spec.allowedListeners"))
        job_problem(j, "spec.allowedListeners is ignored: ListenerSets are not supported");
}
