/* Parsed route sets (kube/machine_api/route_set.h) and the routing table built from them. An update
 * touches only that set and its sites. A request keeps a reference to the set that it started with.
 */
#ifndef INGRESS_ROUTES_H
#define INGRESS_ROUTES_H

#include "kube/cel/regex/regex.h"
#include "kube/machine_api/route_set.h"
#include "lib/base/map.h"
#include "lib/codec/json.h"
#include "lib/net/http/http1.h"
#include "lib/port/net_prefix.h"
#include "lib/port/tls.h"

enum { ROUTE_REGEX_STEPS = 1000 * 1000, TALLY_BUCKETS = 12, STATUS_CLASSES = 6 };

struct ranges {
    struct net_prefix *at;
    size_t count;
};

struct condition { /* on a header or a query parameter */
    struct str name, value;
    struct regex *regex;
    struct condition *next;
};

struct backend_tls { /* a member of the set's backendTLS */
    const struct route_set *set;
    const struct json *json;
    struct tls_context *contexts[2]; /* by http2; made for the first connection */
    bool reported;                   /* a failure */
};

struct backend {
    struct str service, port;
    int64_t weight, credit;
    int status; /* not 0: there is no such Service */
    bool http2, tls;
    struct backend_tls *verify; /* NULL: any certificate is accepted */
    struct route *choice;       /* not NULL: this route serves, with filters of its own */
};

struct mirror {
    struct backend backend;
    int64_t denominator;
    bool reported; /* a dropped copy */
};

enum { RATE_PER_SECOND, RATE_PER_MINUTE, RATE__COUNT };

struct route_limits { /* of each client; 0: none */
    int64_t connections, burst_factor, rates[RATE__COUNT];
    struct ranges exempt;
};

struct route {
    struct route_set *set;
    const struct json *json; /* for what is seldom needed */
    enum route_path path_type;
    struct str path, method, target;
    struct regex *regex;
    struct condition *headers, *query;
    uint64_t rank; /* the higher goes first */
    bool any_depth, always_secure;
    struct backend *backends, external_auth_backend;
    size_t backend_count;
    bool has_choices;
    struct mirror *mirrors;
    size_t mirror_count;
    struct str client_auth;
    struct ranges allow, deny;
    const struct route_limits *limits; /* or NULL */
    bool whole_host, closed; /* the latter: because of a restriction that cannot be enforced */
    int64_t retry_ms;        /* after which no further attempt starts; 0: no limit */
    const struct json *users, *answer, *redirect, *rewrite, *request_headers, *response_headers,
        *cookie, *cors, *external_auth;
    int64_t secure_port, body_bytes, tries, connect_ms, send_ms, attempt_ms, total_ms;
    int64_t read_ms;         /* for a response to begin */
    int64_t idle_ms;         /* for more of it, and for a tunnel */
    bool reported_endpoints; /* that there is no room for those of a backend */
    struct tls_context *tls; /* made for the first client */
};

struct route_metrics {
    uint64_t requests[STATUS_CLASSES], buckets[TALLY_BUCKETS], ms, received_bytes, sent_bytes,
        retries;
};

struct route_set {
    unsigned refs;
    struct arena arena;
    const struct json *json;
    const char *name, *label, *order; /* the Secret's; KIND/NAMESPACE/NAME; sorts by age */
    struct str namespace;
    bool exclusive;
    struct route *routes;
    size_t route_count;
    struct map backend_tls; /* by key */
    struct map ranges;      /* while it is read: the address of a list -> struct ranges */
    struct route_metrics route_metrics;
    struct map verified; /* digests of credentials that were right */
    bool stale;          /* not told again since the feed began again */
};

/* -E_SYNTAX, -E_LIMIT, -E_NOMEM. */
int route_set_new(struct str name, struct str text, struct route_set **ret_set,
                  struct err *err) MUST_CHECK;
void route_set_unref(struct route_set *s); /* accepts NULL */
/* From a list of CIDRs. -E_SYNTAX, -E_NOMEM. */
int ranges_read(struct arena *a, const struct json *list, struct ranges *ret_ranges) MUST_CHECK;
bool ranges_contain(const struct ranges *r, const struct net_addr *addr);

struct route_table { /* all-zero is empty */
    struct map sets, sites;
};

/* Takes the reference over, in the place of the set of its name. After -E_NOMEM neither is there.
 */
int route_table_put(struct route_table *t, struct route_set *s) MUST_CHECK;
void route_table_remove(struct route_table *t, struct str name);
void route_table_done(struct route_table *t);

struct route_query {
    enum route_layer layer;
    uint16_t port;
    struct str scope;             /* empty at the nodes' addresses */
    struct str host, path, query; /* the first two as target.h makes them */
    const struct http_head *head; /* NULL in ROUTE_HANDSHAKE and ROUTE_STREAM */
    struct arena *arena;
    uint64_t steps; /* of all expressions so far */
    bool named;     /* routes for any host do not count */
    bool failed;    /* set: an expression gave up, so it is not known which route is meant */
};

/* The most specific host first, then by rank, then by age. What a host's routes leave goes to
 * another namespace only if neither set is exclusive. NULL: none. */
struct route *route_table_find(const struct route_table *t, struct route_query *q);
/* In turn, by their weights. NULL: none has any. */
const struct backend *route_next_backend(struct route *r);

#endif
