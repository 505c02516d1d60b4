/* Internal interfaces of the ingress proxy. */
#ifndef INGRESS_INGRESS_INT_H
#define INGRESS_INGRESS_INT_H

#include "lib/codec/time.h"
#include "lib/ipc/role_link.h"
#include "lib/net/http/http_pools.h"
#include "lib/net/http/http_refusals.h"
#include "lib/net/http/http_server.h"
#include "lib/net/pool_notes.h"
#include "lib/net/pool_slot.h"
#include "lib/port/udp_relay.h"
#include "node/ingress/client_limits.h"
#include "node/ingress/hash_budget.h"
#include "node/ingress/ingress.h"
#include "node/ingress/routes.h"

/* The feed. An empty text says that the thing is gone. A new link begins with everything, and a
 * Service comes before the set that uses it. */
enum feed_message {
    FEED_PART = 1, /* TEXT: goes before the text of the next message */
    FEED_SERVICE,  /* VALUE: NAMESPACE/NAME, or HOST:PORT to look up; TEXT: its slices, [{"ports":
                      {NAME: NUMBER}, "addresses": [["IP"]]}]. A port gets the first of the lists
                      that is not empty in all slices that have it. */
    FEED_SET,      /* VALUE: its name; TEXT */
    FEED_COMPLETE, /* what was not told on this link is gone */
    FEED_PROBLEM,  /* the other way. VALUE: a set's name, a space, a reason; TEXT */
    FEED_HOLDERS,  /* TEXT: the ports that others hold, [{port: "TCP/80", holder, socket}]. One that
                      is held by a socket is not bound, since its program may be restarting. */
    FEED_PORTS,    /* the other way. TEXT: all that are wanted, [{port, owner, created, listens}] */
};

/* In as many parts as it takes. */
int feed_text_send(struct role_link *link, enum feed_message type, struct str name,
                   struct str text) MUST_CHECK;

enum {
    FEED_TEXT_BYTES = 18 * 1024 * 1024,
    FEED_ADDRESS_LISTS = 8,
    BACKLOG_BYTES = 64 * 1024, /* unsent on one side, from which on the other is not read */
    POOL_IDLE_MS = 60 * 1000,
    /* A connection to a backend gets no new request after this. NetworkPolicies apply only to new
       ones. */
    POOL_REUSE_MS = 30 * 1000,
    LINGER_MS = 60 * 1000,
    PAUSED_CLIENT_MS = 3600 * 1000, /* for which it may read nothing of what waits for it */
    REQUEST_HEAD_MS = 60 * 1000,
    ENDPOINT_ID = 17,
    CLIENT_STREAMS = 100, /* of one HTTP/2 connection */
};

struct ingress {
    struct role_env *env;
    struct loop *loop;
    struct role_link *link;
    struct buf text; /* of the feed's message that is in progress */
    bool complete, stopping;
    bool asking; /* the supervisor, for a port */
    struct {
        struct arena arena;
        struct map by_port; /* entries of FEED_HOLDERS */
        uint64_t told_hash; /* of the last FEED_PORTS on this link */
    } held;
    struct route_table table;
    struct map services, endpoints, names;
    struct list listeners, tunnels;
    struct loop_task settle; /* ports follow the sets */
    struct loop_task check_buffers;
    size_t unchecked_bytes;
    struct loop_timer rebind, stop;
    struct tls_context *default_tls;                    /* all are made when needed */
    struct tls_context *backend_tls[2], *public_tls[2]; /* by http2; the latter verify */
    size_t exchanges, tunnel_count;
    struct pool_notes pool_notes;
    /* These are divided among the namespaces of routes; see pools.c. */
    struct conn_pools connections;
    struct client_pool_type connection_types[3];
    struct client_pool requests;     /* in progress, and tunnels */
    struct client_pool idle;         /* HTTP/1.1 connections to backends */
    struct client_pool mirror_bytes; /* that copies of requests hold */
    struct client_pool endpoint_bytes;
    struct hash_budget hashing;
    struct client_limits client_limits;
    struct {
        struct map flows;
        struct client_pool slots;
        struct share_pool unestablished; /* only to find the oldest of a namespace */
        struct list by_age[2];           /* those that are not established, and those that are */
        struct loop_timer expire;
    } udp;
    struct route_metrics unrouted;
    struct access_log {
        int dir_fd, fd;
        bool failing;
        int64_t time_s;
        char time[TIME_TEXT];
        struct buf lines;
        struct loop_timer flush;
    } log;
};

void ingress_init(struct ingress *g, struct role_env *env);
void ingress_done(struct ingress *g);

/* A Warning event on the set's object. */
void ingress_report(struct ingress *g, const struct route_set *s, const char *reason,
                    const char *text);

/* ---- pools.c ---- */
void ingress_pools_init(struct ingress *g);
void ingress_pools_done(struct ingress *g);
/* Takes a slot for a request or tunnel of the route. -E_TOO_MANY, -E_NOMEM. */
int ingress_pools_admit(struct ingress *g, const struct route *r, struct conn *client,
                        struct pool_slot *slot) MUST_CHECK;

/* ---- listener.c ---- */
struct listener {
    struct list link;
    struct ingress *ingress;
    uint16_t bound_port, port; /* the latter as clients know it; they differ on a private port */
    char port_text[8];
    struct listen_socket { /* one for each family */
        struct listener *listener;
        struct loop_fd fd;
        bool asked;
    } listen_sockets[2];
    struct layer { /* by ROUTE_HTTP and ROUTE_HTTPS */
        struct listener *listener;
        struct http_server *server;
        bool tls;
    } layers[2];
    struct list detections;
    size_t detection_count;
    struct loop_timer rest;
    const struct route_set *owner; /* while ports settle: the oldest that names it, and how */
    const struct json *port_config;
    struct arena settings;
    const char *owner_name, *owner_order;
    struct ranges proxy_from, trusted, metrics_from;
    struct str scope;          /* not empty: it is a private port */
    const struct json *scopes; /* its `listeners` */
    struct ranges nodes;
    bool tcp, udp;
    bool metrics, log, complained, reported_loss;
    int64_t client_connections; /* 0: no limit */
};

/* Whether ports may change as this set comes or goes. s may be NULL. */
bool listeners_depend_on(struct ingress *g, const struct route_set *s);
void listeners_settle(void *ingress);
void listeners_bound(void *ingress, struct imsg_in *m); /* MSG_LISTEN */
void listeners_shut(struct ingress *g);                 /* nobody new is accepted */
void listeners_done(struct ingress *g);
size_t listener_connections(const struct listener *l);
/* False: the client is at its limit. Else its connection or flow must join the group, if any. */
bool listener_admits_client(const struct listener *l, const struct net_addr *peer,
                            struct conn_group **ret_group);

/* ---- held_ports.c ---- */
int held_ports_set(struct ingress *g, struct str text) MUST_CHECK; /* of FEED_HOLDERS */
const struct json *held_ports_find(const struct listener *l);      /* its entry there, or NULL */
void held_ports_tell(struct ingress *g); /* sends FEED_PORTS, once they have settled and if new */
void held_ports_done(struct ingress *g);

/* ---- udp_flows.c ---- */
void udp_flows_init(struct ingress *g);
void udp_flows_done(struct ingress *g); /* after the listeners */
void udp_flows_receive(struct listen_socket *s);
void udp_flows_forward(struct listen_socket *s, const struct udp_path *path, struct str bytes);
void udp_flows_close(const struct listener *l);

/* ---- isolation.c ---- */
struct exchange;
bool isolation_admits(const struct listener *l, int fd, const struct net_addr *peer);
bool isolation_admits_datagram(const struct listener *l, const struct udp_path *path);
struct str isolation_scope(const struct listener *l, struct str host); /* until ports settle */
/* Notes on a TLS connection how it was accepted. certificate: its route, or NULL. */
int isolation_label(struct conn *c, struct str scope, const struct route *certificate) MUST_CHECK;
/* These two return 0, or the status that refuses a request on its connection. The first sets
 * x->scope from x->host. */
int isolation_check_host(struct exchange *x);
int isolation_check_route(const struct exchange *x);
void isolation_forward_certificate(struct exchange *x);

/* ---- buffer_limit.c ---- */
void buffer_limit_account(struct ingress *g,
                          size_t bytes); /* were taken in, and may lie in a buffer now */
void buffer_limit_enforce(void *ingress);

/* ---- external_name.c; a name is HOST:PORT ---- */
int external_name_follow(struct ingress *g, struct str name) MUST_CHECK;
void external_name_forget(struct ingress *g, struct str name);

/* ---- protocol_detection.c ---- */
/* Takes fd over. */
void detection_start(struct listener *l, int fd, const struct net_addr *peer);
void detections_done(struct listener *l);

/* ---- endpoints.c ---- */
struct endpoint {
    unsigned refs, listed; /* the latter: by Services. At 0 no connection to it is kept. */
    struct ingress *ingress;
    struct net_addr addr;
    char text[NET_ADDR_TEXT], id[ENDPOINT_ID]; /* id: for cookies, the same on every node */
    int64_t failed_until_ms;
    struct list idle[2], sessions[2]; /* of HTTP/1.1 and of HTTP/2, by tls */
    size_t idle_count;
    const char *host; /* by which it was found, or "" */
    char key[];       /* text, a space, host */
};

struct endpoint_exclusion {
    const struct endpoint_exclusion *next;
    char id[ENDPOINT_ID];
};

int endpoints_put(struct ingress *g, struct str service, struct str text) MUST_CHECK;
/* What a name stands for now; text as in FEED_SERVICE. */
int endpoints_found(struct ingress *g, struct str name, struct str text) MUST_CHECK;
void endpoints_evict(struct share_claim *claim); /* of endpoint_bytes */
void endpoints_done(struct ingress *g);
void endpoints_mark(struct ingress *g);
void endpoints_sweep(struct ingress *g); /* drops the Services that were not put since the mark */
/* The endpoint with that id; else the next in round-robin order, avoiding `failed` and recently
 * failed ones if possible, and never an excluded one. Returns a new reference, or NULL if there is
 * none, or the Service is over its namespace's share. */
struct endpoint *endpoint_pick(struct ingress *g, struct route *r, const struct backend *b,
                               struct str id, const struct endpoint *failed,
                               const struct endpoint_exclusion *excluded);
void endpoint_mark_failed(struct endpoint *e); /* a connection attempt failed */
void endpoint_unref(struct endpoint *e);       /* accepts NULL */

/* ---- backend_tls.c ---- */
int backend_connect(struct endpoint *e, const struct backend *b, bool http2, int64_t limit_ms,
                    const struct conn_handlers *handlers, void *ctx,
                    struct conn **ret_conn) MUST_CHECK;
bool backend_may_reuse(const struct backend *b, struct conn *c); /* c: as plain or TLS as b is */
/* For a connection that did not open. Reports the first failed handshake of b's settings. */
void backend_tls_failed(struct ingress *g, const struct backend *b, int rc, const char *message);

/* ---- exchange.c ---- */
struct fields {
    struct http_header *at;
    size_t count;
    size_t capacity; /* 0 until a field is appended */
};

struct exchange {
    struct ingress *ingress;
    const struct listener *listener;
    enum route_layer layer;
    struct http_request *request; /* NULL in an external auth request */
    struct exchange *external_auth,
        *parent; /* point at each other while the auth subrequest runs */
    struct {
        struct mirror *to; /* not NULL: this is a copy, and has no `request` */
        struct exchange *original,
            *next;                /* while the body arrives; the original's are its copies */
        struct share_claim bytes; /* its part of mirror_bytes */
    } mirror;
    struct pool_slot slot; /* also covers its external auth request */
    struct arena arena;
    struct str scope;
    struct route *route; /* NULL: none matches */
    const struct backend *backend;

    /* the request as it came */
    const char *method;
    struct str target, authority, host, path, query, sticky;
    struct net_addr client;
    char client_text[NET_ADDR_TEXT];
    struct client_usage *usage; /* NULL: the request is not counted */
    bool secure, trusted;       /* the latter: it came from a proxy whose headers count */
    bool offloaded;             /* that proxy has ended its TLS */
    bool dots, has_body, upgrade, grpc, complete;
    int64_t length, began_ms, received_bytes;

    /* as it goes on */
    const char *next_target, *next_host;
    struct fields headers;
    struct buf kept; /* its body from the start, unless `spent` */
    bool spent;
    const struct endpoint_exclusion *excluded; /* they got it, and timed out or responded */

    /* the attempt in progress */
    struct endpoint *endpoint;
    const struct upstream *upstream; /* NULL: none */
    void *call;                      /* the upstream's own, as is `opening` */
    struct conn *opening;
    bool sent, reused;
    bool has_input; /* the backend has begun a response, valid or not */
    int attempts, failures;
    int64_t attempt_began_ms;
    int64_t connected_ms; /* of an HTTP/1 attempt's connection */
    struct loop_timer timer;
    struct conn *backend_conn; /* of an HTTP/1 attempt, once `sent` */
    int64_t moved_ms;          /* of the last progress */
    struct conn_sample client_sample, backend_sample;
    size_t reply_unsent; /* at the last sample */

    /* the response */
    int status;
    const char *reason; /* why it was refused, or its last attempt failed; may be NULL */
    struct fields own_headers;
    struct str own_body; /* of one that is made here */
    bool responding, held;
    int64_t sent_bytes;
    size_t interim_bytes;
};

extern const struct http_server_handlers exchange_handlers; /* their context: a struct layer */
http_refusal_fn exchange_refused;
/* Returns 400. The reason is kept, and goes to the client and the access log. */
int exchange_bad_request(struct exchange *x, const char *reason);

/* A protocol towards backends. It tells what happens by the functions below, from the loop; only
 * exchange_sent may be called within `start`. */
struct upstream {
    int (*start)(struct exchange *x);
    void (*write)(struct exchange *x, struct str bytes, bool last);
    size_t (*unsent)(const struct exchange *x);
    void (*pause)(struct exchange *x, bool paused);
    void (*drop)(struct exchange *x); /* nothing more is told */
};
extern const struct upstream upstream_http1, upstream_http2;
void upstream_http1_close_idle(struct endpoint *e);
void upstream_http2_close_idle(struct endpoint *e);

void exchange_sent(struct exchange *x); /* the head is on its way: the body may follow */
void exchange_drained(void *exchange);
void exchange_interim(void *exchange, const struct http_head *head);
/* whole: nothing follows, not even trailers. x may be gone after it. */
void exchange_head(struct exchange *x, const struct http_head *head, bool whole);
void exchange_body(void *exchange, struct str bytes);
/* x may be gone after it. */
void exchange_trailers(struct exchange *x, const struct http_head *trailers);
/* After these two the attempt is dropped. */
void exchange_upgraded(struct exchange *x, const struct http_head *head, struct conn *backend);
void exchange_ended(struct exchange *x, int rc, const char *message); /* which may be NULL */

/* For mirrors: an exchange of x's route without a client, or NULL. Its owner fills in the request.
 */
struct exchange *exchange_fork(const struct exchange *x);
void exchange_start(struct exchange *x);
/* False: it cannot buffer more. */
bool exchange_write(struct exchange *x, struct str bytes, bool last) MUST_CHECK;
void exchange_discard(struct exchange *x);

/* ---- mirror.c ---- */
void mirrors_start(struct exchange *x); /* before any of its body has arrived */
void mirrors_write(struct exchange *x, struct str bytes, bool last);
void mirrors_abort(struct exchange *x); /* those that wait for more of its body */
void mirror_end(struct exchange *copy);

/* ---- access_control.c ---- */
/* Sets client, trusted, secure and offloaded. */
void access_identify_client(struct exchange *x, const struct http_head *head);
/* 0, or the status with which it is refused. */
int access_check_address(const struct route *r, const struct net_addr *client);
int access_check_method(struct exchange *x);
int access_check_path(struct exchange *x, struct route_query *q); /* q: what found its route */
int access_check_password(struct exchange *x, const struct http_head *head);

/* ---- forward.c; the arena tells when memory ran out ---- */
/* 0, or the status of a redirect or of the route's own response. */
int forward_to_https(struct exchange *x);
int forward_redirect(struct exchange *x);
bool forward_is_loop(const struct http_head *head);
void forward_request(struct exchange *x, const struct http_head *head);
/* One more header for the client, or the backend. The value is copied; without one nothing is
 * added. */
void forward_to_client(struct exchange *x, struct str name, struct str value);
void forward_to_backend(struct exchange *x, struct str name, struct str value);
struct str forward_target(struct exchange *x); /* the client's, without dot segments */
/* Names that differ only in case, or in "-", "_" and ".", are the same to these two. The first
 * joins the values with commas. */
struct str fields_get(struct arena *a, const struct http_header *at, size_t count, struct str name);
void fields_remove(struct fields *f, struct str name);
struct fields forward_trailers(struct exchange *x, const struct http_head *trailers);
/* The headers for the client. head NULL: of a response that is made here. */
struct fields forward_response(struct exchange *x, const struct http_head *head);

/* ---- variables.c; see kube/machine_api/route_variables.h. Headers and cookies are those of
 * x->headers. ----
 */
struct str variables_expand_url(struct exchange *x, struct str text);
struct str variables_expand_header(struct exchange *x, struct str text);

/* ---- cors.c, external_auth.c ---- */
int cors_decide(struct exchange *x, const struct http_head *head); /* 0, or a preflight's status */
/* Builds the subrequest q from the head of its parent. False: there is no auth backend. */
bool external_auth_prepare(struct exchange *q, const struct http_head *head);
int external_auth_verdict(struct exchange *x,
                          const struct http_head *head); /* 0: x may pass; else a status */

/* ---- tunnel.c; both take the connections over ---- */
void tunnel_join(struct exchange *x, struct conn *client, struct conn *backend); /* and x->usage */
void tunnel_dial(struct ingress *g, struct route *r, struct conn *client);
void tunnels_done(struct ingress *g);

/* ---- telemetry.c ---- */
void telemetry_init(struct ingress *g);
void telemetry_done(struct ingress *g);
void telemetry_record(const struct exchange *x);
void telemetry_serve(const struct listener *l, struct http_request *r, struct str target);

#endif
