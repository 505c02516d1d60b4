/* What server.c (who may ask, which path), requests.c (logs, streams) and stats.c share. */
#ifndef NODE_SERVER_SERVER_INT_H
#define NODE_SERVER_SERVER_INT_H

#include "kube/logs/log_service.h"
#include "lib/net/pool_notes.h"
#include "lib/net/pool_slot.h"
#include "node/kubelet/server/logread.h"
#include "node/kubelet/server/revocations.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/server/streams.h"
#include "lib/net/health_slis.h"
#include "lib/net/http/http_server.h"
#include "lib/net/pod_options.h"

struct server {
    struct node *node;
    struct http_server *http;
    struct list requests; /* struct request */
    struct list upgrades; /* struct upgrade */
    struct list repairs;  /* struct repair */
    struct client_pool reviews; /* by client address */
    struct client_pool streams; /* logs, upgrades and forwarded connections, by the namespace of the pod */
    struct log_service logs;
    struct health_slis slis;
    struct node_revocations revocations;
    struct stream_tokens *stream_tokens; /* or NULL */
};

/* One request, from its head to the end of its answer. */
struct request {
    struct list link;
    struct server *server;
    struct http_request *http; /* NULL once it is answered or aborted */
    struct arena arena;
    const char *method, *path; /* the path as url_path_decode returns it */
    struct url_query query;
    bool stranger; /* not the API server: RBAC decides */
    struct str authorization, accept;
    struct client_call *review;
    struct pool_slot slot; /* of a review, or of a log */
    const char *subresource; /* that is being reviewed */
    bool websocket, spdy; /* what the client asks to upgrade to */
    struct str websocket_key, protocols;
    struct pod *pod; /* referenced */
    struct container *container;
    /* logs */
    struct pod_log_options log_options;
    struct logread *logread;
    struct log_socket *log_socket; /* over a WebSocket: its connection */
    uint32_t attempt;
    struct log_response *node_log; /* or NULL */
    struct load *load; /* an archive of images on its way, or NULL */
    struct repair *repair; /* or NULL */
    bool busy; /* the runtime's answer is awaited: the request outlives its connection */
};

/* As pool_slot_take. */
int server_take_stream(struct server *s, const struct pod *p, struct pool_slot *slot) MUST_CHECK;

/* Answers with a metav1.Status of that message. */
void request_fail(struct request *q, int status, const char *fmt, ...) PRINTF_LIKE(3, 4);
void request_free(struct request *q);
void request_take_upgrade(struct request *q, const struct http_head *head); /* notes what it asks for */
/* The subresource of nodes that grants a GET of this path; NULL: only the API server may. */
const char *request_subresource(const char *path);
void request_respond(struct request *q); /* for such a path */

/* requests.c; parts: the words of the path behind the verb. */
void requests_logs(struct request *q);
void requests_stream(struct request *q, bool exec, bool port_forward);
void requests_logs_drained(struct request *q);
void upgrades_free(struct server *s);
/* Answers 101; the request has no HTTP side any more. NULL: the connection is gone. */
struct conn *request_upgrade(struct request *q, const char *protocol, const struct conn_handlers *handlers, void *ctx);

/* log_socket.c */
int log_socket_new(struct request *q) MUST_CHECK; /* negative: the request has been answered and freed */
void log_socket_free(struct log_socket *s);       /* accepts NULL */
bool log_socket_data(struct log_socket *s, struct str bytes); /* false: enough waits to be sent */
void log_socket_end(struct log_socket *s);        /* the request is freed when all is sent */

/* load.c */
void load_begin(struct request *q);
void load_release_begin(struct request *q, int64_t content_length);
void load_body(struct request *q, struct str bytes);
void load_complete(struct request *q);
void load_forget(struct request *q);

/* repair.c */
void repair_respond(struct request *q, const struct http_head *head); /* before its body comes */
struct body_pipe *repair_pipe(struct repair *r);
void repair_forget(struct repair *r); /* its request is being freed; accepts NULL */
void repairs_free(struct server *s);  /* after all requests */

/* stats.c */
struct snapshot;
const char *stats_subresource(const char *path); /* of nodes, as RBAC names it; NULL: none of its paths */
void stats_respond(struct request *q);            /* for one of its paths */
/* The request is busy until done, which ends with stats_reply. */
void stats_collect(struct request *q, unsigned parts, void (*done)(void *q, struct snapshot *s));
void stats_reply(struct request *q, const struct snapshot *s, const char *type, const struct buf *text);

/* component.c: each returns the content type; NULL: the request accepts none that the page has. */
const char *component_write_health(struct request *q, struct buf *out);
const char *component_write_slis(struct request *q, struct buf *out);
const char *component_write_status(struct request *q, struct buf *out);
const char *component_write_flags(struct request *q, struct buf *out);

/* configz.c */
void configz_write(struct snapshot *s, struct buf *out);

/* node_logs.c */
void node_logs_respond(struct request *q);

/* auth.c: ends in request_respond, or refuses. */
void review_begin(struct request *q);
void review_forget(struct request *q);

/* metrics.c: /usage/nodes, /usage/pods[?namespace=&name=&labelSelector=&machine=] */
void metrics_read(struct request *q, bool nodes);

#endif
