/*
 * The Ingress and Gateway API controller: compiles each object of one of our classes into a route
 * set (kube/machine_api/route_set.h) and a status. A job records what it reads, and runs again when
 * that changes. Caches start on first use, so a cluster without such objects has few.
 *
 *   routing.c   caches and dependency tracking
 *   publish.c   writes sets, statuses and events; nodes.c: the nodes that serve them
 *   set_text.c  the stored form of a set; job_memo.c: what a job computes only once
 *   claims.c    host ownership; routes attached to a listener
 *   common.c    shared by all kinds: class settings, backends, certificates
 *   ingress.c   Ingresses; nginx*.c: their annotations; restriction.h, snippet.h and
 *               closed_routes.c: restrictions that cannot be enforced
 *   gateway.c   GatewayClasses and Gateways; route.c, rule.c, filter.c: their routes
 *   dedicated.h addresses of their own for Gateways and IngressClasses
 *   gateway_tls.c, backend_policy.c  client certificates; BackendTLSPolicies
 *   renewals.c  which Secrets get ACME certificates; renewal.h: one of them; acme.h: the client
 *
 * Allocation failures are recorded in the job's arena.
 */
#ifndef CTL_INGRESS_ROUTING_H
#define CTL_INGRESS_ROUTING_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/machine_api/route_set.h"
#include "kube/schema/gateway_api.h"
#include "lib/base/share.h"
#include "lib/codec/json_shared.h"

#define ROUTING_CONTROLLER  "keelson.dev/ingress"
#define ROUTING_CLAIMS      INGRESS_ANNOTATION "claims"       /* of a set */
#define ROUTING_SHARED      INGRESS_ANNOTATION "shared-hosts" /* of a class */
#define ROUTING_ACME_DATA   "acme" /* of a set: the key of its renewal state */
#define ROUTING_INDEX       "routing"
#define ROUTING_NODES       "nodes"     /* the key of nodes.c's job, and what depends on it */
#define ROUTING_EACH_NODE   "each node" /* what depends on all nodes' addresses */
#define JSON_EACH(it, list) for (const struct json *it = json_first(list); it; it = it->next)
enum { HTTPS_PORT = 443 };

enum routing_kind {
    KIND_INGRESS,
    KIND_GATEWAY_CLASS,
    KIND_GATEWAY,
    KIND_HTTP_ROUTE,
    KIND_GRPC_ROUTE,
    KIND_TLS_ROUTE,
    KIND_TCP_ROUTE,
    KIND_UDP_ROUTE,
    KIND_GRANT,
    KIND_BACKEND_POLICY,
    KIND_INGRESS_CLASS,
    KIND_SERVICE,
    KIND_SLICE,
    KIND_POOL,
    KIND_CONFIG_MAP,
    KIND_SECRET,
    KIND_NAMESPACE,
    KIND_NODE,
    KIND_SET,
    KIND__COUNT
};

struct routing {
    struct ctl_unit unit;
    struct cache *definitions;
    struct source {
        struct routing *routing;
        enum routing_kind kind;
        struct cache *cache;
        struct cache_listener *listener;
        char version[64];
    } sources[KIND__COUNT];
    struct map readers; /* what -> struct map of keys */
    struct map read;    /* key -> what, each terminated, then an empty one */
    struct map told;
    struct map holders;             /* claims.c's */
    struct map nodes;               /* nodes.c's */
    char *addresses;                /* of those that serve, as JSON; NULL: not known yet */
    struct map renewals;            /* renewals.c's */
    size_t old_nodes, losing_nodes; /* nodes.c's */
    struct share_pool orders;       /* in progress, by namespace */
    bool indexes_addresses;         /* of Services; see address_requests.c */
};

struct job {
    struct routing *routing;
    struct arena *a;
    struct plan *plan;
    const char *key, *namespace, *name; /* the key is KIND/NAMESPACE/NAME */
    enum routing_kind kind;
    struct json *object;      /* NULL: it is gone */
    const struct json *class; /* NULL: it is not ours */
    bool external;     /* its class allows ExternalNames; of a route, those of all its parents do */
    const char *scope; /* of the sites that are added; NULL: they are at the nodes' addresses */
    struct json *requests; /* of an object with a dedicated address (dedicated.h); else NULL */
    struct json *set, *status;
    struct json *services, *problems, *claims; /* as names of members */
    struct json *renewals;                     /* name of a Secret -> hosts, likewise */
    struct json *acme;                         /* name of a Secret -> its state (renewal.h) */
    const struct json *acme_stored;            /* the same in the stored set, or NULL */
    struct map indexes, memos;                 /* job_memo.c's */
    struct buf read;
    bool waiting; /* for a cache: nothing is written */
};

/* ---- routing.c ---- */
const char *routing_kind_name(enum routing_kind kind);
void routing_wake(struct routing *r, const char *what);
void job_depend(struct job *j, const char *what);
/* NULL: it has not synced, and the job waits. */
struct cache *job_cache(struct job *j, enum routing_kind kind);
struct json *job_get(struct job *j, enum routing_kind kind, const char *namespace,
                     const char *name);
const struct json *job_list(struct job *j, enum routing_kind kind, const char *namespace);
const char *job_path(struct job *j, enum routing_kind kind, const char *namespace, const char *name,
                     const char *subresource);
/* With apiVersion, kind and name. */
struct json *job_new_object(struct job *j, enum routing_kind kind, const char *name);

/* ---- job_memo.c ---- */
/* As json_get and json_set, in constant time. The object must then be changed only by these. */
struct json *job_member(struct job *j, const struct json *object, const char *name);
struct json *job_set_member(struct job *j, struct json *object, const char *name,
                            struct json *value);
struct json_index *job_index(struct job *j, const struct json *object);  /* theirs, or NULL */
bool job_add_name(struct job *j, struct json *object, const char *name); /* false: it was there */
struct str job_annotation(struct job *j, const char *name);              /* of the job's object */
/* The same memory for the same key, zeroed when it is new. NULL: the arena has failed. */
void *job_memo(struct job *j, const char *key, size_t size, bool *ret_new);
/* As job_get, but each object is decoded once. */
const struct json *job_view(struct job *j, enum routing_kind kind, const char *namespace,
                            const char *name);
void job_memos_done(struct job *j);

/* ---- set_text.c ---- */
struct str job_set_text(struct job *j, size_t max_bytes); /* empty: it is too large */

/* ---- publish.c ---- */
const char *job_text(struct job *j, const char *format, ...) PRINTF_LIKE(2, 3); /* never NULL */
void job_problem(struct job *j, const char *text); /* for the object's one warning */
/* A new object at the end of the array `name` of `parent`. */
struct json *job_append(struct job *j, struct json *parent, const char *name);
void job_copy(struct job *j, struct json *to, const char *name,
              const struct json *value); /* unless NULL */
struct str annotation_of(const struct json *object, const char *name);
void annotate(struct job *j, struct json *object, const char *name, struct str value);
struct str names_joined(struct job *j, const struct json *object, const char *between);
const char *hashed_name(struct job *j, const char *prefix, struct str text);
struct str secret_get(struct job *j, const struct json *secret, const char *name);
struct str secret_decode(struct job *j, struct str coded); /* a value of its data */
void secret_put(struct job *j, struct json *secret, const char *name, struct str value);
/* Creates it, or updates it if it has a resourceVersion. */
void job_store(struct job *j, enum routing_kind kind, const char *namespace,
               const struct json *object);
struct json *job_published(struct job *j);
void job_publish(struct job *j);

/* ---- claims.c ---- */
cache_index_fn claims_index;
void claims_changed(struct routing *r, const struct json *old, const struct json *new);
/* False, and a problem: another namespace has it. They may both have it if both share it. */
bool claim_host(struct job *j, const char *host, bool shared);
/* False: that of another namespace is shown for this name, wildcard or "". */
bool claim_certificate(struct job *j, const char *host, int64_t port);
/* The key of the job that orders certificates for this Secret of the namespace, or NULL. */
const char *claim_secret_holder(struct job *j, const char *name);
void claim_secret(struct job *j, const char *name);
void claim_listener(struct job *j, const struct json *gateway, const struct json *listener);
size_t claims_at_listener(struct job *j, const struct json *listener); /* of the job's Gateway */
/* For what any number of objects may claim; `thing` is "Port/N" or "Nodes/addresses". */
void claim_use(struct job *j, const char *thing);
/* The oldest user, or the oldest but the job's: a job's key, or "Ingresses". NULL: there is none.
 */
const char *claim_first_user(struct job *j, const char *thing, bool other);
/* policy: NAMESPACE/NAME of a BackendTLSPolicy. */
void claim_policy(struct job *j, const char *policy, const struct json *gateway);
struct json *claims_at_policy(struct job *j); /* Gateways, as NAMESPACE/NAME in names of members */

/* ---- nodes.c ---- */
struct routing_node {
    bool labelled;
    bool old;                                 /* its release is 0.3.0 or earlier */
    char address[NET_ADDR_TEXT];              /* "": it is not ready */
    struct net_addr internal[2], external[2]; /* IPv4, IPv6; family 0: none */
    struct net_prefix pods[2];
    char name[256];
    struct map lost_ports; /* names of those that its proxy does not serve */
};

/* All nodes, ending in NULL. Those serve that are labelled as the first is. NULL: the job waits. */
const struct routing_node *const *nodes_all(struct job *j);
void nodes_changed(struct routing *r, const char *name, const struct json *node);
bool nodes_are_upgraded(struct job *j); /* none is old, or may roll back */
void nodes_job(struct job *j);
const struct json *nodes_addresses(struct job *j);
/* ports: of a set. Of the Ready nodes that serve, those that have all of these ports, or if there
 * is none, those that have any. It ends in NULL. NULL: the job waits. */
const struct routing_node *const *nodes_with_ports(struct job *j, const struct json *ports);
const struct json *nodes_addresses_with_ports(struct job *j, const struct json *ports);
bool nodes_all_lack_port(struct job *j, int64_t port); /* a TCP port; false without nodes */
void nodes_done(struct routing *r);

/* ---- common.c ---- */
struct verdict { /* of a condition; reason NULL: all is well */
    const char *reason, *message;
};

/* The class if it is ours, else NULL. */
const struct json *class_get(struct job *j, enum routing_kind kind, const char *name);
bool class_allows_external(const struct json *class);
int64_t class_port(struct job *j, const char *annotation, int64_t otherwise);
void set_add_port(struct job *j, int64_t port);
void set_add_udp_port(struct job *j, int64_t port); /* of a dedicated address */
void route_add_site(struct job *j, struct json *route, enum route_layer layer, int64_t port,
                    const char *host);
/* service: from job_view. port: a number or a name. NULL: it has none for the job's protocol. */
const struct json *service_port(struct job *j, const struct json *service, const struct json *port);
/* port: a number or a name. Unless all is well the backend gets nothing. */
struct verdict backend_resolve(struct job *j, const char *namespace, const char *name,
                               const struct json *port, struct json *backend);
/* The same for the host of a URL. A Service of another namespace needs a ReferenceGrant, unless its
 * name, application or namespace matches the patterns `shared`. Returns what is wrong, or NULL. */
const char *backend_by_host(struct job *j, const char *host, uint16_t port, const char *shared,
                            struct json *backend);

struct backend_tls_spec {
    const char *server_name;     /* sent as SNI, and verified unless there are `names` */
    struct str trust;            /* PEM; empty: the public CAs that the node trusts */
    struct str names;            /* subject alternative names, one on each line, or empty */
    struct str certificate, key; /* of the client, or empty */
    bool unverified;             /* only the client's certificate is used */
};

/* The backend is reached by TLS, and its certificate is verified. */
void backend_verify(struct job *j, struct json *backend, const struct backend_tls_spec *spec);
/* The PEM blocks whose label ends so, without what lies between them, which may be no text. */
struct str pem_blocks(struct job *j, struct str text, struct str label);
/* Sets the certificate chain and key of a TLS Secret. Returns what is wrong, or NULL. */
const char *key_pair_read(struct job *j, const char *namespace, const char *name,
                          struct str *ret_chain, struct str *ret_key);
/* A new route of the set, without sites; or NULL and why not. */
struct json *certificate_route(struct job *j, const char *namespace, const char *name,
                               const char **ret_why);
/* CIDRs or addresses with commas, as an array of CIDRs. NULL: it is no such list. */
struct json *ranges_of(struct job *j, struct str text);
const char *regex_problem(struct job *j, const char *pattern); /* NULL: none */
/* What may stand in a head: a token; visible ASCII; a field's value. */
bool is_token(struct str text);
bool is_visible(struct str text);
bool is_field_value(struct str text);

/* ---- ingress.c, nginx.c ---- */
struct nginx {
    struct json *route, *backend; /* what each begins as */
    struct str target, app_root, cookie_path;
    bool regex, plain, passthrough, left_out;
    /* From the annotations that are not implemented; see restriction.h. */
    bool closed, closed_hosts, https_only, foreign_patterns;
    struct json *closed_locations;
    struct backend_tls_spec *verify; /* or NULL */
};

void ingress_job(struct job *j);
/* classless.c. NULL: the Ingress is not ours. */
const struct json *classless_class(struct job *j, const struct json *classes);
struct nginx nginx_read(struct job *j);
void nginx_close_routes(struct job *j, struct nginx *n);
/* Applies proxy-ssl-verify to a resolved backend. Returns what is wrong, or NULL. */
const char *nginx_verify_backend(struct job *j, const struct nginx *n, const char *service,
                                 struct json *backend);

/* ---- closed_routes.c. A returned route responds with 503 and has no sites; it may be NULL. ----
 */
/* For the requests that the Ingress means to restrict with this path, but that its own route
 * misses. type: of that route; invalid: there is none, because the path is not RE2. */
struct json *closed_route_for_path(struct job *j, const struct nginx *n, const char *path,
                                   enum route_path type, bool invalid);
struct json *closed_route_for_location(struct job *j, const struct json *location);
struct json *closed_route_for_host(struct job *j, struct json *set);
/* Of an object that the job keeps: its own, or one from job_view. */
struct restricting_annotations job_restrictions(struct job *j, const struct json *object);
bool nginx_is_restricted(const struct nginx *n);
/* Whether its Service's annotations restrict it, or it stands for a fixed response of AWS's. */
bool ingress_backend_is_restricted(struct job *j, const struct json *backend);
/* For an annotation of another controller, which is reported. port 0: the default. */
void route_require_https(struct job *j, struct json *route, int64_t port, const char *annotation);
/* Applies other controllers' annotations to the route of a Gateway API rule. Returns why it must be
 * closed, or NULL. */
const char *rule_foreign_restriction(struct job *j, const struct json *rule, struct json *route);

/* ---- gateway_class.c, gateway.c, route.c, rule.c, filter.c ---- */
void gateway_class_job(struct job *j);
void gateway_job(struct job *j);
void route_job(struct job *j);
/* of: what has the conditions. Their reason is `type` where all is well. */
void condition_put(struct job *j, struct json *of, const char *type, struct verdict v);
void gateway_condition_set(struct job *j, struct json *of, const char *type, bool holds,
                           const char *reason, const char *message);
struct verdict parameters_check(const struct json *reference); /* a parametersRef, or NULL */
const char *reference_namespace(const struct json *reference, const struct json *from);
/* kind: of the core group. Whether it is that, and the object `from` may name it. */
struct verdict reference_check(struct job *j, const struct json *from, const struct json *reference,
                               const char *kind, const char *reason_if_other);
bool is_gateway_reference(const struct json *parent);
bool listener_is_udp(const struct json *listener);
/* Those kinds of routes that it takes, as names of members. */
struct json *listener_kinds(struct job *j, const struct json *gateway, const struct json *listener);

/* The listeners of a route for which its rules compile alike. */
struct variant {
    struct json *base;          /* what each route begins as: sites, clientAuth */
    const struct json *gateway; /* whose client certificate backends get, or NULL */
    bool passthrough;
    struct verdict *references; /* set when one is not resolved */
    struct json *policies;      /* gets those that name a backend, as names of members */
    struct variant *next;
};

/* Adds the routes of a rule. Returns what of it is not supported, or NULL. */
const char *rule_compile(struct job *j, const struct json *rule, const struct variant *v);
/* Fills in a backend from a backendRef. False: it only has a status. */
bool rule_backend(struct job *j, const struct json *reference, const struct variant *v,
                  struct json *backend);
/* Adds filters to a route, after those that it has. Returns what is not supported, or NULL. */
const char *filters_add(struct job *j, struct json *route, const struct json *filters,
                        const struct variant *v);

/* ---- gateway_tls.c ---- */
struct ca_bundle {
    struct str pem;         /* of the valid references */
    struct verdict problem; /* of the first other one */
};

/* references: to ConfigMaps, by the object `from`. */
struct ca_bundle ca_bundle_read(struct job *j, const struct json *from,
                                const struct json *references, const char *reason_if_other_kind);
/* How a listener validates its clients, or NULL. */
const struct json *client_validation(const struct json *gateway, const struct json *listener);
bool client_validation_is_optional(const struct json *validation);
const char *client_validation_name(struct job *j, const struct json *gateway,
                                   const struct json *listener); /* for clientAuth */
/* Sets spec's certificate and key to what the Gateway presents to backends, if anything. */
struct verdict gateway_identity(struct job *j, const struct json *gateway,
                                struct backend_tls_spec *spec);
void gateway_tls_conditions(struct job *j);

/* ---- backend_policy.c ---- */
void backend_policy_job(struct job *j);
/* Applies the policy of a backendRef's Service and port, if any. False: that policy, or the client
 * certificate, is invalid, and the backend must get nothing. */
bool backend_policy_apply(struct job *j, const struct json *reference, const struct variant *v,
                          struct json *backend);

/* ---- renewals.c ---- */
bool renewal_is_asked_for(struct job *j);
void renewal_want(struct job *j, const char *secret, const char *host);
void renewals_settle(struct job *j);
void renewals_done(struct routing *r);

#endif
