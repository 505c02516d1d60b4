/* What the files of front share. */
#ifndef FRONT_FRONT_INT_H
#define FRONT_FRONT_INT_H

#include "lib/base/map.h"
#include "lib/codec/archive/gzip_stream.h"
#include "controlplane/frontend/page.h"
#include "controlplane/frontend/reverse_tunnels.h"
#include "controlplane/keys/keys_client.h"
#include "lib/ipc/front_link.h"
#include "lib/ipc/front_msg.h"
#include "lib/ipc/front_slots.h"
#include "lib/ipc/role_link.h"
#include "lib/net/http/http_client.h"
#include "lib/net/http/http_pools.h"
#include "lib/net/http/websocket.h"
#include "lib/net/revocation_list.h"

struct front {
    struct loop *loop;
    struct net net;
    struct keys_client *keys;
    struct role_link *control;  /* NULL while control is away */
    struct shared_memory slots; /* of that link */
    struct http_server *server; /* from the first certificate on */
    struct tls_context *serving, *kubelet_client;
    struct tls_context *any_server; /* verifies nobody: https of pods and services; made when needed */
    struct reverse_tunnels *reverse_tunnels;
    struct conn_group connections; /* with clients and kubelets */
    struct revocation_list revocations;
    struct buf revocations_text; /* the parts received so far */
    struct map streams; /* id -> struct front_call, those that control answers */
    struct list calls;  /* all */
    bool choked;        /* some call may be */
    uint32_t next_id;
    int64_t gzip_paid_us; /* when the budget has made up for all that was compressed */
    size_t gzip_streams;
    bool web_console;
    struct client_pool backends, queue; /* connections to kubelets and pods; bytes towards control */
    size_t unmeasured_bytes; /* sent since unread responses were last added up */
    unsigned char *buffer;
    struct err failure; /* the role ends for it */
    size_t last_size;
    char last[FRONT_AGAIN_BYTES]; /* for FRONT_DATA_AGAIN */
};

/* Queued towards control: bodies wait above the first mark, new requests are refused above the
 * second. */
enum { FRONT_QUEUE_BODIES = 4 * 1024 * 1024, FRONT_QUEUE_FULL = 16 * 1024 * 1024 };

/* One request of a client. */
struct front_call {
    struct list link;
    struct front *front;
    uint32_t id;
    struct http_request *request; /* NULL: the client went away, or the answer has ended */
    struct holder_name holder; /* its connection's, until control has authenticated it */
    struct share_claim backends, queued;
    int64_t body_bytes;
    bool complete; /* its body */
    bool choked;   /* its body waits for the link's queue */
    bool held;     /* its body waits: it will be proxied */
    bool answered; /* a head has been sent to the client */
    bool upgrade;
    enum reverse_tunnel_request way; /* a node asks for one: control has no part in that */
    bool has_body;
    bool takes_gzip;
    bool delegated; /* see front_isolation_is_delegated */
    int ui_status;  /* not 0: it is for the web console's files, and control has no part in it */
    const struct ui_file *ui_file;
    enum { FRONT_GZIP_OFF, FRONT_GZIP_RESPONSE, FRONT_GZIP_WATCH } gzip;
    struct gzip_stream gzip_stream;
    size_t gzip_skip_bytes;
    int64_t body_length; /* -1: not said */
    size_t owed; /* bytes of the answer that the client has not taken yet, for the window */
    /* what a proxied request is sent on with */
    char *method;
    struct buf head; /* name NUL value NUL ... */

    struct buf early;     /* of a held body: what had been read before it was to wait */
    struct conn *kubelet; /* being opened */
    struct http_call *fetch;
    bool guarded;                /* see FRONT_PROXY_GUARDED */
    struct front_tunnel *tunnel; /* of a guarded one, after the upgrade; it then has no request */
    struct front_gather *gather;
    char *host, *target;
    char *prefix; /* of a proxy, or NULL: a kubelet's answer */
    char *uri;    /* under it what it asked for */
    char *from;   /* the client's address, behind what X-Forwarded-For said before */
    struct page *page; /* the answer is HTML whose links must lead through the proxy */
    /* a watch over WebSocket: what the client asked with; then the connection */
    char socket_accept[WEBSOCKET_ACCEPT_TEXT], *socket_protocol;
    struct front_socket *socket;
};

extern const struct http_server_handlers front_handlers;

/* front_start.c */
int front_init(struct front *f, struct loop *loop, struct net net) MUST_CHECK; /* f is zeroed */
void front_link_control(void *ctx, int fd); /* ctx: the front. Takes fd over */
int front_listen(struct front *f, int fd) MUST_CHECK; /* once it has `serving` */

/* front_request.c */
void front_control_message(struct front *f, struct imsg_in *m);
void front_control_gone(struct front *f);
void front_control_drained(struct front *f); /* the link's queue is empty */
void front_call_free(struct front_call *c); /* the answer has ended or was given up */
void front_refuse(struct front_call *c, int status, const char *reason, const char *message);
/* Clients send it again by themselves after a second: only where nothing was done. */
void front_put_off(struct front_call *c, int status, const char *reason, const char *message);
void front_cancel(struct front_call *c); /* tells control, if that has the request */
void front_call_gone(struct front_call *c); /* the client went away: control is told, c is gone */
void front_pay(struct front_call *c); /* gives control room back for what the client has taken */

/* front_pools.c */
struct client_pool_reporter front_pools_reporter(struct front *f);
void front_pools_init(struct front *f); /* once it has its server */
void front_pools_identify(struct front_call *c, const struct imsg_in *m); /* c may be gone after */
/* false: c was refused, and is gone. */
bool front_pools_admit_backend(struct front_call *c);
bool front_pools_admit_tunneled(struct front_call *c, struct client_pool *streams); /* c->kubelet */
bool front_pools_admit_queued(struct front_call *c);
void front_pools_count_queued(struct front_call *c, size_t bytes); /* towards control */
void front_pools_count_sent(struct front *f, size_t bytes);        /* towards a client */

/* front_revocations.c */
void front_revocations_receive(struct front *f, const struct imsg_in *m);
void front_revocations_discard_parts(struct front *f);
bool front_revocations_match(struct front *f, struct http_request *r);

/* front_ui.c */
bool front_ui_requested(const struct http_head *head);
void front_ui_begin(struct front_call *c, const struct http_head *head); /* c may be gone after */
void front_ui_complete(struct front_call *c);                            /* c is gone after */

/* front_isolation.c */
/* Whether a program, such as kubectl proxy, supplied the credentials: a browser's navigation cannot have. */
bool front_isolation_is_delegated(struct http_request *r, const struct http_head *head);
/* http_reply for content that others control. Header names are in lower case. */
void front_isolation_reply(struct front_call *c, int status, const struct http_header *headers,
                           size_t count, int64_t length);

/* front_gzip.c */
bool front_gzip_accepted(const struct http_head *head);
bool front_gzip_begin(struct front_call *c, bool watch); /* false: the answer goes as it is */
int front_gzip_write(struct front_call *c, struct str bytes) MUST_CHECK; /* no bytes: the end */
void front_gzip_stop(struct front_call *c);

/* front_proxy.c */
void front_proxy(struct front_call *c, const struct front_place *to);
void front_proxy_body(struct front_call *c, struct str bytes);
void front_proxy_complete(struct front_call *c);
void front_proxy_drained(struct front_call *c); /* the client takes more */
void front_proxy_stop(struct front_call *c);

/* front_gather.c */
void front_gather(struct front_call *c, const struct imsg_in *m); /* c may be gone after */
void front_gather_free(struct front_gather *g); /* accepts NULL */

/* front_socket.c: watches over WebSocket */
int front_socket_ask(struct front_call *c, const struct http_head *head) MUST_CHECK;
void front_socket_open(struct front_call *c, struct str framing); /* in place of the head */
void front_socket_data(struct front_call *c, struct str bytes); /* c may be gone after */
size_t front_socket_unsent(const struct front_call *c);
void front_socket_end(struct front_call *c); /* c is gone after */
void front_socket_free(struct front_socket *s); /* accepts NULL */

#endif
