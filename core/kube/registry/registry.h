/*
 * Requests to one registry (distribution specification 1.1): authentication and errors.
 *
 * Credentials go to the registry's own origin and to the token server that it names, never from
 * https to http. If the registry redirects to another origin that demands a token, an anonymous one
 * is requested. A remote registry cannot lead to loopback or link-local addresses, unless they are
 * configured.
 */
#ifndef PULL_REGISTRY_H
#define PULL_REGISTRY_H

#include "kube/registry/io.h"
#include "kube/registry/login.h"
#include "kube/registry/reference.h"

enum { PULL_TOKEN_BYTES = 64 * 1024 };

/* The head of a response, as far as it matters here. */
struct response {
    int status;
    struct http_url url;    /* that sent it */
    int64_t content_length; /* -1: unknown */
    int64_t retry_after_ms; /* -1: none */
    char content_type[128]; /* without parameters */
    char authenticate[2048], digest[PULL_DIGEST_BYTES], content_range[80], link[HTTP_URL_BYTES];
};

struct registry_options {
    struct pull_io *io;
    struct http_url
        endpoint; /* its target is a prefix, or "/". One with a segment "v2" replaces "/v2". */
    struct url_tls *tls; /* for the endpoint and where it leads; NULL: the default roots */
    bool to_http;        /* https may lead to http */
    bool direct;         /* it is a node of this cluster, so no proxy is used */
    const char *repository;
    const char *mirrors; /* the registry that it mirrors, sent as "ns"; NULL: it is that one */
    struct pull_login login;
    /* Is this host and port configured, and so may be local? May be NULL. */
    bool (*configured)(void *ctx, const struct http_url *url);
    void *ctx;
};

/* The value of the Authorization header for one origin. */
struct registry_grant {
    struct http_url origin;
    struct buf authorization; /* empty: none */
};

struct registry {
    struct registry_options o;
    struct registry_grant own, foreign; /* foreign: of the last origin that a redirect led to */
    bool local;                         /* the endpoint itself is on this machine */
    bool answered;                      /* some server spoke HTTP with us */
    /* If the last request met a busy server, its Retry-After or 0; else -1. */
    int64_t pause_ms;
    struct buf error_body;
};

struct registry_request {
    const char *method; /* NULL: GET */
    const char *path;   /* behind the endpoint: "/v2/library/nginx/manifests/latest" */
    const char *accept; /* or NULL */
    uint64_t from;      /* resume at this byte */
    bool patient;       /* the response may take minutes to begin */
    /* For a response of 200 or 206: called before the body, then with each part of it. */
    int (*head)(void *ctx, const struct response *r, struct err *err); /* or NULL */
    int (*body)(void *ctx, struct str bytes, struct err *err);
    void *ctx;
};

void registry_init(struct registry *r, const struct registry_options *o);
void registry_done(struct registry *r);
/* 0 after the whole body; -E_NOT_FOUND (404), -E_UNAUTHORIZED, -E_FORBIDDEN, -E_TOO_MANY,
 * -E_UNAVAILABLE, -E_CLOSED, -E_TIMEOUT (worth another try), -E_SYNTAX, or the handlers' error. */
int registry_get(struct registry *r, const struct registry_request *q, struct err *err) MUST_CHECK;

/* ---- between registry.c and auth.c ---- */
struct exchange {
    const char *method;
    const struct http_url *url;
    const char *authorization, *content_type; /* NULL: none */
    struct str content;
    const struct registry_request *sink; /* for 2xx; NULL: everything goes to error_body */
};
/* One request, with its redirects. */
int registry_exchange(struct registry *r, const struct exchange *x, struct response *ret_response,
                      struct err *err) MUST_CHECK;
/* Sets grant->authorization as WWW-Authenticate demands. -E_UNAUTHORIZED if that is impossible. */
int registry_authenticate(struct registry *r, const char *challenge, const struct pull_login *login,
                          struct registry_grant *grant, struct err *err) MUST_CHECK;
/* What a failed response says, as an error; r->pause_ms is set. */
int registry_refusal(struct registry *r, const struct response *a, struct err *err) MUST_CHECK;

#endif
