/*
 * Control's half of the link to front: whole requests in, streamed answers out.
 */
#ifndef LINK_FRONT_LINK_H
#define LINK_FRONT_LINK_H

#include "lib/ipc/front_msg.h"
#include "lib/ipc/role_link.h"
#include "lib/net/http/http1.h"

struct front_link;
struct front_stream; /* one request; lives until its answer ended or `cancelled` */

struct front_request { /* views, valid during the callback */
    const char *method;
    struct str target;
    size_t header_count;
    const char *user;                     /* NULL: no acceptable client certificate */
    const char *groups[FRONT_GROUPS + 1]; /* NULL-terminated */
    const char *uid;                      /* in the certificate; NULL: none */
    const char *fingerprint;              /* of the certificate, hex; NULL: none */
    const uint8_t *public_hash;           /* of the certificate; NULL: none */
    int64_t issued_s;
    int64_t connected_ms;
    const char *problem;                  /* NULL: none */
    uint64_t issuer_id, not_before_s, not_after_s; /* of the certificate; 0: none */
    const char *authorization;            /* the header's value, or NULL; not among headers */
    const char *address;
    struct str body; /* whole; at most LIMIT_BODY_BYTES, front refuses more */
    struct http_header headers[FRONT_HEADERS]; /* last: not cleared beyond header_count */
};

struct front_link_handlers {
    void (*request)(void *ctx, struct front_stream *s, const struct front_request *r);
    /* The client went away: s is gone after this call. Not told once the answer has ended. */
    void (*cancelled)(void *stream_ctx, struct front_stream *s);
    /* What waited has been sent. */
    void (*drained)(void *stream_ctx, struct front_stream *s);
    /* The link ended; all streams have been cancelled. rc -E_CLOSED: front is gone. Free the link
     * here or later. */
    void (*closed)(void *ctx, int rc);
    /* A pool of the link or of its front has run short (wire/client_pool.h). */
    void (*pressure)(void *ctx, const char *pool_name, const char *message);
};

/* Takes fd over on success. */
int front_link_new(struct loop *l, int fd, const struct front_link_handlers *handlers, void *ctx,
                   struct front_link **ret_link) MUST_CHECK;
void front_link_free(struct front_link *k); /* cancels what is under way; accepts NULL */

void front_link_send_revocations(struct front_link *k, struct str text);

void front_stream_set_ctx(struct front_stream *s, void *stream_ctx);
/* Before the head: whom the request has authenticated as (wire/holder.h). */
void front_stream_identify(struct front_stream *s, const char *holder);
void front_stream_head(struct front_stream *s, int status, const struct http_header *headers,
                       size_t count);
/* Bytes now waiting or on their way to this client; -1: out of memory, the stream was aborted. */
int64_t front_stream_body(struct front_stream *s, struct str bytes);
/* Front has not read what is queued for it, and more would delay the responses of others. */
bool front_stream_congested(const struct front_stream *s);
void front_stream_end(struct front_stream *s);   /* s is gone after */
void front_stream_abort(struct front_stream *s); /* s is gone after */
struct front_aggregated { /* how a connection upgrade is sent to an aggregated API server */
    struct str ca_pem;    /* empty: the server is not verified */
    struct str cert_pem, key_pem;
    const struct http_header *headers; /* in place of the client's */
    size_t header_count;
};
struct front_place { /* as struct api_proxy_target */
    const char *host;
    uint16_t port;
    const char *server_name, *target, *prefix;
    const struct front_aggregated *aggregated;
};
void front_stream_proxy(struct front_stream *s, const struct front_place *at); /* s is gone after */
/* The same, but s stays until `cancelled`, so that front_stream_abort can close what front relays. */
void front_stream_proxy_guarded(struct front_stream *s, const struct front_place *at);
/* One of the kubelets whose lists make the answer. s is gone after the last. */
void front_stream_gather(struct front_stream *s, const struct front_place *at, bool last);

#endif
