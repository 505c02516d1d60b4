/*
 * The HTTP client for outbound requests: give it a URL, and it does name lookup, proxy selection,
 * connection, TLS, redirects, pooling and timeouts. It speaks HTTP/1.1.
 *
 * A process has one client. A role gets it, configured for the node, from role_env_url_client
 * (lib/ipc/role_env.h) and passes it to its components. A test needs only `loop` and `net`.
 *
 *   struct url_request_options o = {.url = text, .deadline_ms = 10000, .end = on_end, .ctx = me};
 *   rc = url_request_start(client, &o, &me->request, err);
 *   ...
 *   static void on_end(void *ctx, const struct url_result *result)
 *   {
 *       me->request = NULL;
 *       if (result->rc < 0 || result->status != 200) log_warn("%s", result->message);
 *       else use(result->body);
 *   }
 *
 * Handlers run from the loop, never from inside a function of this header. They may call any of
 * these functions except url_client_free.
 *
 * Lookup: see lib/net/resolve.h. All addresses are tried, alternating between the families; the
 * next attempt starts when one fails or has taken 250 ms (RFC 8305).
 *
 * Proxy: see lib/net/http/http_proxy.h. https is tunneled with CONNECT; http uses the absolute
 * form.
 *
 * Pool: a connection is reused for the same origin, address, server name, TLS settings and proxy.
 * If a reused connection fails before a response arrives, a request that is safe to repeat is sent
 * again on a new one. If it times out, the other idle connections to that server are closed.
 */
#ifndef WIRE_HTTP_URL_CLIENT_H
#define WIRE_HTTP_URL_CLIENT_H

#include "lib/net/http/http1.h"
#include "lib/net/http/http_url.h"
#include "lib/net/resolve.h"

enum {
    URL_CONNECT_MS = 10 * 1000,
    URL_STALL_MS = 30 * 1000,
    URL_BODY_BYTES = 1024 * 1024,
    URL_MAX_REDIRECTS = 10,
    URL_MAX_RETRY_AFTER_MS = 60 * 1000,
    URL_IDLE_MS = 90 * 1000,   /* an idle connection is closed after this time */
    URL_MAX_IDLE = 100,        /* idle connections in total; the oldest is closed */
    URL_MAX_IDLE_PER_KEY = 25, /* and for one destination */
};

/* ---- the client ---- */

struct url_client;

struct url_client_options {
    struct loop *loop;
    struct net net;
    struct resolve_source names; /* all zero: only IP addresses and "localhost" resolve */
    const char *http_proxy, *https_proxy, *no_proxy; /* copied; NULL or "": none */
    /* Appends the public CA certificates as PEM, if there are any. Called when they are needed,
     * and again after they were unused for URL_IDLE_MS. May be NULL. */
    int (*public_roots)(void *ctx, struct buf *out, struct err *err);
    void *ctx;
    struct str extra_roots_pem; /* copied. With the public ones, these are the default roots. */
};

/* Opens nothing yet. -E_SYNTAX: a proxy URL is invalid. */
int url_client_new(const struct url_client_options *o, struct url_client **ret_client,
                   struct err *err) MUST_CHECK;
/* All requests must have ended or been canceled, and every url_tls freed. Accepts NULL. */
void url_client_free(struct url_client *c);
/* Its network and name lookup, for other protocols. */
struct net url_client_net(const struct url_client *c);
struct resolve_source url_client_names(const struct url_client *c);

/* ---- a caller's own TLS settings ---- */

struct url_tls;

struct url_tls_options {                /* all copied */
    struct str ca_pem;                  /* replaces the default roots; empty: the default roots */
    bool with_default_roots;            /* ca_pem adds to them instead */
    bool insecure;                      /* the server's certificate is not verified */
    struct str pin;                     /* in place of roots: tls_config.trust_pin, or empty */
    struct str cert_chain_pem, key_pem; /* client certificate; empty: none */
};

/* Keep it for as long as the settings hold: connections are pooled by it. Invalid PEM is reported
 * here, or by the first request if the default roots are involved. */
int url_tls_new(struct url_client *c, const struct url_tls_options *o, struct url_tls **ret_tls,
                struct err *err) MUST_CHECK;
/* Closes its idle connections. Requests that use it continue. Accepts NULL. */
void url_tls_free(struct url_tls *t);

/* ---- a request ---- */

struct url_request;

/*
 * 301, 302 and 303 turn a request other than HEAD into a GET without a body; 307 and 308 repeat it.
 * Another origin receives only the headers Accept, Accept-Encoding, Range and User-Agent, and
 * `address`, `server_name` and `host` do not apply to it. The request fails with -E_FORBIDDEN if a
 * redirect violates the policy, leads from https to http, or would take a body or a client
 * certificate to another origin.
 */
enum url_redirects {
    URL_REDIRECTS_NONE, /* a 3xx is a response like any other */
    URL_REDIRECTS_SAME_ORIGIN,
    URL_REDIRECTS_ANY_ORIGIN,
};

enum url_stage { /* where a request failed */
                 URL_STAGE_LOOKUP,
                 URL_STAGE_CONNECT,
                 URL_STAGE_PROXY,
                 URL_STAGE_TLS,
                 URL_STAGE_RESPONSE, /* the request may have reached the server */
};

struct url_result { /* valid during the handler */
    /*
     * 0: a complete response arrived, with any status. -E_TIMEOUT: deadline or stall.
     * -E_UNAVAILABLE: lookup, connection or proxy failed. -E_CLOSED: the connection broke.
     * -E_TOO_LARGE: max_body_bytes. -E_FORBIDDEN: redirect or local address refused. -E_LIMIT: too
     * many redirects. -E_SYNTAX: not HTTP. For TLS, the code of lib/port/tls.h.
     */
    int rc;
    enum url_stage stage; /* if rc < 0 */
    /* What failed and where, in words, without the URL's path or any credentials. For rc 0 it
     * states the status: "example.com responded with HTTP 503 Service Unavailable". */
    const char *message;
    bool deadline_exceeded;     /* the -E_TIMEOUT is that of deadline_ms */
    int status;                 /* 0: no response arrived */
    int64_t retry_after_ms;     /* Retry-After, in seconds or as a date, from now; -1: none */
    const struct http_url *url; /* of the last request, after redirects */
    struct str body;            /* unless on_body is set */
};

struct url_request_options { /* everything is copied; only `url` and `end` are required */
    const char *method;      /* NULL: GET */
    struct str url;
    /* Host, Content-Length and Transfer-Encoding are the client's. User-Agent defaults to
     * "keelson". A head of more than 64 KiB fails with -E_TOO_LARGE. */
    const struct http_header *headers;
    size_t header_count;
    struct str body; /* less than 16 MiB */
    /* Instead of `body`: it follows through url_request_write, once `writable` was called. Such a
     * request gets a new connection and is never repeated; a redirect is its response. */
    bool streamed;
    int64_t stream_length; /* if streamed; -1: unknown, sent chunked */

    struct url_tls *tls;     /* NULL: the default roots, no client certificate */
    struct net_addr address; /* with port: connect here, with no lookup or proxy; family 0: none */
    const char *server_name; /* for SNI and verification; NULL: the URL's host */
    const char *host;        /* the Host header; NULL: the URL's host and port */
    const char *target; /* sent as it is for the URL's path and query, of any length; or NULL */
    bool direct;        /* never use the proxy */
    bool proxy_local;   /* use the proxy even for loopback, and whatever no_proxy says */
    bool idempotent;    /* safe to repeat; GET, HEAD, OPTIONS, PUT and DELETE always are */

    enum url_redirects redirects;
    bool redirect_to_http; /* allows a redirect from https to http */
    /* May `url` be reached at a loopback or link-local address? NULL: the first origin may, and
     * others only if the first one was local too. */
    bool (*allow_local)(void *ctx, const struct http_url *url);
    /* How often to wait and repeat after a 429 or 5xx with Retry-After. The response is delivered
     * instead if the wait exceeds URL_MAX_RETRY_AFTER_MS or the deadline. */
    unsigned max_retries;

    int64_t deadline_ms; /* for everything, redirects and retries included; 0: none */
    /* The others limit time without progress. Time in which the caller has paused the response, or
     * has more to write and nothing is queued, does not count. */
    int64_t connect_ms; /* each of TCP, the proxy's response and TLS; 0: URL_CONNECT_MS */
    int64_t stall_ms;   /* sending and receiving; 0: URL_STALL_MS; -1: no limit, as for a watch */
    /* From the end of the request to the response's head. 0: deadline_ms if set, else stall_ms. */
    int64_t response_ms;
    size_t max_body_bytes; /* of url_result.body; 0: URL_BODY_BYTES */

    /* The head of the final response; `result` has status, url and retry_after_ms. May be NULL. */
    void (*on_head)(void *ctx, const struct http_head *head, const struct url_result *result);
    /* The body as it arrives, without a size limit. NULL: it is collected for `end`. */
    void (*on_body)(void *ctx, struct str bytes);
    /* Streamed: first when connected, then whenever a full queue has drained. */
    void (*writable)(void *ctx);
    /* Once, last, unless canceled. The request is freed when it returns. */
    void (*end)(void *ctx, const struct url_result *result);
    void *ctx;
};

/* On failure no handler is called. -E_SYNTAX: the URL; -E_BAD_REQUEST: the method or a header. */
int url_request_start(struct url_client *c, const struct url_request_options *o,
                      struct url_request **ret_request, struct err *err) MUST_CHECK;
/* Frees it; no handler is called afterwards. Accepts NULL, and is harmless inside `end`. */
void url_request_cancel(struct url_request *r);
/* Stops reading the response, which slows the server. Bytes already read are still delivered. */
void url_request_pause(struct url_request *r, bool paused);

/* Queues part of a streamed body, at most 1 MiB at a time. Returns false if the queue is full: wait
 * for `writable` then. Failures, a length other than stream_length included, arrive at `end`. */
bool url_request_write(struct url_request *r, struct str bytes);
void url_request_write_end(struct url_request *r);

#endif
