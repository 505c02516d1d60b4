/* Route set construction shared by Ingress and Gateway API: class settings, backends and
 * certificates. */
#include <ctype.h>

#include "controlplane/controllers/ingress/dedicated.h"
#include "controlplane/controllers/ingress/restriction.h"
#include "kube/cel/regex/regex.h"
#include "kube/machine_api/ingress_settings.h"
#include "lib/base/limits.h"
#include "lib/codec/pem.h"
#include "lib/port/crypto.h"
#include "lib/port/ingress_identity.h"

#define EXTERNAL       INGRESS_ANNOTATION "external-names"
#define METRICS_FROM   INGRESS_ANNOTATION "metrics-from"
#define PRIVATE_RANGES "127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,::1,fc00::/7"

const struct json *class_get(struct job *j, enum routing_kind kind, const char *name)
{
    const char *field = kind == KIND_INGRESS_CLASS ? "spec.controller" : "spec.controllerName";
    struct json *class = job_get(j, kind, "", name);
    if (!class && cstr_eq(name, ROUTING_CLASS)) {
        class = job_new_object(j, kind, name);
        json_set_path(j->a, class, field, json_new_cstr(j->a, ROUTING_CONTROLLER));
        job_store(j, kind, "", class);
        j->waiting = true;
    }
    return str_is(json_path_str(class, field), ROUTING_CONTROLLER) ? class : NULL;
}

int64_t class_port(struct job *j, const char *annotation, int64_t otherwise)
{
    struct str text = annotation_of(j->class, annotation);
    int64_t port;
    if (text.n && ingress_port_parse(text, &port))
        return port;
    if (text.n)
        job_problem(j, job_text(j, "%s of its class is not a valid port, so no port is opened",
                                annotation));
    return text.n ? 0 : otherwise;
}

struct json *ranges_of(struct job *j, struct str text)
{
    struct json *list;
    return ingress_ranges_parse(j->a, text, &list) ? list : NULL;
}

static struct json *class_ranges(struct job *j, const char *annotation)
{
    struct json *list = ranges_of(j, annotation_of(j->class, annotation));
    if (!list)
        job_problem(
            j, job_text(j, "%s of its class is ignored: it must be a comma-separated list of CIDRs",
                        annotation));
    return list;
}

/* NULL: it is there already, or 0. */
static struct json *new_port(struct job *j, int64_t number, bool udp)
{
    JSON_EACH (port, json_get(j->set, "ports"))
        if (json_path_i64(port, "as", json_path_i64(port, "port", 0)) == number &&
            json_path_bool(port, "udp", false) == udp)
            return NULL;
    struct json *port = number ? job_append(j, j->set, "ports") : NULL;
    json_set_i64(j->a, port, "port", number);
    if (udp)
        json_set_bool(j->a, port, "udp", true);
    return port;
}

static void set_client_connections(struct job *j, struct json *port)
{
    const struct str text = annotation_of(j->class, INGRESS_ANNOTATION "client-connections");
    int64_t n;
    if (text.n && ingress_count_parse(text, &n))
        json_set_i64(j->a, port, "clientConnections", n);
    else if (text.n)
        job_problem(j, INGRESS_ANNOTATION
                    "client-connections of its class is ignored: it must be a number");
}

static void add_port(struct job *j, int64_t number, bool udp)
{
    struct json *port =
        j->scope && !j->requests ? NULL : new_port(j, number, udp); /* the class has it */
    if (!port)
        return;
    if (j->requests)
        dedicated_port(j, port);
    else
        shared_port(j, number);
    job_copy(j, port, "proxyFrom", class_ranges(j, INGRESS_ANNOTATION "proxy-protocol-from"));
    job_copy(j, port, "trusted", class_ranges(j, INGRESS_ANNOTATION "trusted-proxies"));
    set_client_connections(j, port);
    json_set_bool(j->a, port, "log",
                  !str_is(annotation_of(j->class, INGRESS_ANNOTATION "access-log"), "false"));
    port =
        new_port(j, class_port(j, INGRESS_ANNOTATION "metrics-port", INGRESS_METRICS_PORT), false);
    json_set_bool(j->a, port, "metrics", true);
    job_copy(j, port, "metricsFrom",
             annotation_of(j->class, METRICS_FROM).n ? class_ranges(j, METRICS_FROM)
                                                     : ranges_of(j, STR(PRIVATE_RANGES)));
}

void set_add_port(struct job *j, int64_t number)
{
    add_port(j, number, false);
}

void set_add_udp_port(struct job *j, int64_t number)
{
    add_port(j, number, true);
}

void route_add_site(struct job *j, struct json *route, enum route_layer layer, int64_t port,
                    const char *host)
{
    const char *scope = j->requests ? dedicated_scope_at(j, port, host) : j->scope;
    struct json *site =
        job_append(j, route, scope || json_get(route, "clientAuth") ? "scopedSites" : "sites");
    if (scope)
        json_set_cstr(j->a, site, "scope", scope);
    json_set_i64(j->a, site, "layer", layer);
    json_set_i64(j->a, site, "port", port);
    json_set_cstr(j->a, site, "host", host);
}

bool class_allows_external(const struct json *class)
{
    return str_is(annotation_of(class, EXTERNAL), "true");
}

static const char *transport_of(const struct job *j)
{
    return j->kind == KIND_UDP_ROUTE ? "UDP" : "TCP";
}

static const char *port_key(struct job *j, const struct json *port)
{
    return job_text(j, "%ld/%s", json_i64(port, -1), json_cstr(port));
}

const struct json *service_port(struct job *j, const struct json *service, const struct json *port)
{
    bool new;
    struct {
        struct json *ports;
    } *memo = job_memo(j, job_text(j, "ports %p", (const void *)service), sizeof *memo, &new);
    if (memo && new) {
        memo->ports = json_new(j->a, JSON_OBJECT);
        JSON_EACH (p, json_path(service, "spec.ports"))
            JSON_EACH (member, str_is(json_path_str(p, "protocol"), transport_of(j)) ? p : NULL)
                if (str_is(member->key, "name") || str_is(member->key, "port"))
                    job_set_member(j, memo->ports, port_key(j, member), json_alias(j->a, p));
    }
    return memo && port ? job_member(j, memo->ports, port_key(j, port)) : NULL;
}

/* It need not list its ports. NULL: the port is not known. */
static const char *external_key(struct job *j, const struct json *service, const struct json *port)
{
    const struct json *listed = service_port(j, service, port);
    struct str host = json_path_str(service, "spec.externalName");
    const int64_t number =
        json_path_i64(listed, "targetPort", json_path_i64(listed, "port", json_i64(port, 0)));
    host.n -= str_ends(host, STR("."));
    return number ? job_text(j, STR_FMT ":%ld", STR_ARG(host), number) : NULL;
}

struct verdict backend_resolve(struct job *j, const char *namespace, const char *name,
                               const struct json *port, struct json *backend)
{
    const struct json *service = job_view(j, KIND_SERVICE, namespace, name),
                      *listed = service_port(j, service, port);
    const bool external = str_is(json_path_str(service, "spec.type"), "ExternalName");
    const struct str protocol = json_path_str(listed, "appProtocol");
    const char *title = job_text(j, "%s/%s", namespace, name), *key = listed ? title : NULL;
    if (!service)
        return (struct verdict){"BackendNotFound", job_text(j, "Service %s not found", title)};
    if (external && !j->external)
        return (struct verdict){"RefNotPermitted",
                                job_text(j,
                                         "Service %s is of type ExternalName, which can point "
                                         "anywhere. To allow that, annotate the "
                                         "class with " EXTERNAL "=true",
                                         title)};
    if (j->kind == KIND_UDP_ROUTE &&
        json_get(json_path(service, "metadata.labels"), DEDICATED_LABEL))
        return (struct verdict){"RefNotPermitted",
                                job_text(j,
                                         "Service %s is a Gateway's, so datagrams could loop "
                                         "forever: name the Service behind it",
                                         title)};
    if (external)
        key = external_key(j, service, port);
    if (!key)
        return (struct verdict){"BackendNotFound", job_text(j, "Service %s has no such %s port",
                                                            title, transport_of(j))};
    json_set_cstr(j->a, backend, "service", key);
    json_set_str(j->a, backend, "port", external ? STR("") : json_path_str(listed, "name"));
    if (!json_get(backend, "http2"))
        json_set_bool(j->a, backend, "http2",
                      str_is(protocol, "kubernetes.io/h2c") || str_is(protocol, "grpc"));
    if (!json_get(backend, "tls"))
        json_set_bool(j->a, backend, "tls",
                      str_is(protocol, "kubernetes.io/wss") || str_is(protocol, "https"));
    job_add_name(j, j->services, key);
    return (struct verdict){0};
}

static bool may_call(struct job *j, struct str namespace, struct str name, const char *shared)
{
    struct json *reference = json_new(j->a, JSON_OBJECT);
    json_set_str(j->a, reference, "namespace", namespace);
    json_set_str(j->a, reference, "name", name);
    const struct json *labels =
        json_path(job_view(j, KIND_SERVICE, json_path_cstr(reference, "namespace"),
                           json_path_cstr(reference, "name")),
                  "metadata.labels");
    const struct str application = json_str(json_get(labels, "app.kubernetes.io/name"));
    return (*shared && (matches_any(name, shared) || matches_any(namespace, shared) ||
                        matches_any(application, shared))) ||
           !reference_check(j, j->object, reference, "Service", "InvalidKind").reason;
}

const char *backend_by_host(struct job *j, const char *host, uint16_t port, const char *shared,
                            struct json *backend)
{
    struct str rest = str_of(host), name, namespace;
    rest.n -= str_ends(rest, STR("."));
    const char *key = job_text(j, STR_FMT ":%u", STR_ARG(rest), port);
    const char *domain = j->routing->unit.ctl->cluster->domain;
    const bool labels = str_split(&rest, '.', &name) && str_split(&rest, '.', &namespace);
    const bool service =
        labels && (str_is(rest, "svc") || str_is(rest, job_text(j, "svc.%s", domain)));
    if (labels && !service &&
        (str_is(rest, "svc.cluster.local") ||
         (!rest.p && !j->external &&
          job_view(j, KIND_SERVICE, job_text(j, STR_FMT, STR_ARG(namespace)),
                   job_text(j, STR_FMT, STR_ARG(name))))))
        return job_text(j,
                        "The cluster's domain is %s: write the host as " STR_FMT "." STR_FMT ".svc",
                        domain, STR_ARG(name), STR_ARG(namespace));
    if (!j->external && !service)
        return job_text(j,
                        "The host is neither NAME.NAMESPACE.svc nor NAME.NAMESPACE.svc.%s. To "
                        "allow other hosts, annotate the class with " EXTERNAL "=true",
                        domain);
    if (!j->external && !may_call(j, namespace, name, shared))
        return "The Service is in another namespace. To allow that, create a ReferenceGrant there "
               "from the Ingresses of this one, or annotate the class with " EXTERNAL "=true";
    if (service)
        return backend_resolve(j, job_text(j, STR_FMT, STR_ARG(namespace)),
                               job_text(j, STR_FMT, STR_ARG(name)), json_new_i64(j->a, port),
                               backend)
            .message;
    json_set_cstr(j->a, backend, "service", key);
    job_add_name(j, j->services, key);
    return NULL;
}

static const char *digest_of(struct job *j, struct str text)
{
    bool new;
    struct str *digest = job_memo(j, job_text(j, "digest %p %zu", (const void *)text.p, text.n),
                                  sizeof *digest, &new);
    if (digest && new)
        *digest = str_of(hashed_name(j, "", text));
    return digest ? digest->p : "";
}

void backend_verify(struct job *j, struct json *backend, const struct backend_tls_spec *spec)
{
    const struct {
        const char *name;
        struct str value;
    } members[] = {{"serverName", str_of(spec->server_name)},
                   {"trust", spec->trust},
                   {"names", spec->names},
                   {"certificate", spec->certificate},
                   {"key", spec->key}};
    struct json *settings = json_new(j->a, JSON_OBJECT);
    const char *digests = job_text(j, "%d %d", j->kind == KIND_TLS_ROUTE, spec->unverified);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        if (!members[i].value.n)
            continue;
        json_set(j->a, settings, members[i].name, json_alias_str(j->a, members[i].value));
        digests = job_text(j, "%s %zu%s", digests, i, digest_of(j, members[i].value));
    }
    if (j->kind == KIND_TLS_ROUTE)
        json_set_bool(j->a, settings, "stream", true);
    if (spec->unverified)
        json_set_bool(j->a, settings, "unverified", true);
    const char *key = hashed_name(j, "tls", str_of(digests));
    job_set_member(j, json_object_at(j->a, j->set, "backendTLS"), key, settings);
    json_set_bool(j->a, backend, "tls", true);
    json_set_cstr(j->a, backend, "verify", key);
}

struct str pem_blocks(struct job *j, struct str text, struct str label)
{
    struct buf all CLEANUP_BUF = {0};
    struct pem_block block;
    buf_init(&all, LIMIT_BODY_BYTES);
    while (pem_next(&text, &block, NULL) == 0)
        if (str_ends(block.label, label))
            buf_printf(&all, STR_FMT "\n", STR_ARG(str_trim(block.text)));
    j->a->failed |= all.failed;
    return str_of(job_text(j, "%s", buf_cstr(&all)));
}

struct key_pair {
    struct str chain, key;
    const char *problem;
};

static bool has_certificate_of(struct str chain, struct str key)
{
    enum { TRIED_MAX = 8 }; /* each try parses the key */
    struct pem_block block;
    for (int i = 0; i < TRIED_MAX && pem_next(&chain, &block, NULL) == 0; i++)
        if (cert_matches_key_pem(block.text, key))
            return true;
    return false;
}

/* Of a pair that does not match. key_text: all of tls.key. */
static const char *mismatch_cause(const struct key_pair *pair, struct str key_text)
{
    if (!pair->chain.n)
        return "tls.crt has no well-formed PEM certificate; convert DER, PKCS #7, PKCS #12 or "
               "UTF-16";
    if (str_find(key_text, STR("ENCRYPTED")) >= 0)
        return "the key is encrypted; decrypt it with `openssl pkey`";
    if (!pair->key.n)
        return "tls.key has no well-formed PEM private key";
    if (has_certificate_of(pair->chain, pair->key))
        return "the key's certificate is not the first; put it before its issuers";
    return "the key does not belong to the certificate, or one of them is damaged";
}

static struct key_pair key_pair_of(struct job *j, const char *namespace, const char *name)
{
    const struct json *secret = job_get(j, KIND_SECRET, namespace, name);
    const struct str key_text = secret_get(j, secret, "tls.key");
    struct key_pair pair = {.chain =
                                pem_blocks(j, secret_get(j, secret, "tls.crt"), STR("CERTIFICATE")),
                            .key = pem_blocks(j, key_text, STR("PRIVATE KEY"))};
    if (!secret)
        pair.problem = job_text(j, "Secret %s/%s not found", namespace, name);
    else if (!cert_matches_key_pem(pair.chain, pair.key))
        pair.problem = job_text(
            j, "Secret %s/%s must have a certificate in tls.crt and its key in tls.key: %s",
            namespace, name, mismatch_cause(&pair, key_text));
    return pair;
}

const char *key_pair_read(struct job *j, const char *namespace, const char *name,
                          struct str *ret_chain, struct str *ret_key)
{
    bool new;
    struct key_pair *pair =
        job_memo(j, job_text(j, "key pair %s/%s", namespace, name), sizeof *pair, &new);
    if (!pair)
        return "out of memory";
    if (new)
        *pair = key_pair_of(j, namespace, name);
    if (pair->problem)
        return pair->problem;
    *ret_chain = pair->chain;
    *ret_key = pair->key;
    return NULL;
}

struct json *certificate_route(struct job *j, const char *namespace, const char *name,
                               const char **ret_why)
{
    struct str chain, pem;
    if ((*ret_why = key_pair_read(j, namespace, name, &chain, &pem)))
        return NULL;
    struct json *route = job_append(j, j->set, "routes");
    json_set(j->a, route, "certificate", json_alias_str(j->a, chain));
    json_set(j->a, route, "key", json_alias_str(j->a, pem));
    return route;
}

const char *regex_problem(struct job *j, const char *pattern)
{
    enum { REGEX_BYTES = 256 * 1024 };
    struct arena a CLEANUP_ARENA = {0};
    struct err err = {0};
    struct regex *regex;
    arena_init(&a, REGEX_BYTES);
    if (regex_has_unicode_class(str_of(pattern)) && !nodes_are_upgraded(j))
        return "nodes may run release 0.1.0, which has no Unicode classes: finish the upgrade";
    if (regex_compile_groups(&a, str_of(pattern), &regex, &err) == 0)
        return NULL;
    return job_text(j, "%s (RE2 syntax)",
                    a.failed ? "a regular expression is too large" : err.text);
}

bool is_token(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if (strchr("\"(),/:;<=>?@[\\]{}", text.p[i]))
            return false;
    return text.n && is_visible(text);
}

bool is_visible(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if (!isgraph((unsigned char)text.p[i]))
            return false;
    return true;
}

bool is_field_value(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if (iscntrl((unsigned char)text.p[i]) && text.p[i] != '\t')
            return false;
    return true;
}
