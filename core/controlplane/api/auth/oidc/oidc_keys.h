/*
 * Fetches the OpenID Connect issuer's keys: at the start, every ten minutes, sooner after a
 * failure, and on demand. Demands share one fetch, and fetches begin at least
 * OIDC_MIN_FETCH_INTERVAL_MS apart, since anybody can send a token with an unknown key ID.
 */
#ifndef API_AUTH_OIDC_OIDC_KEYS_H
#define API_AUTH_OIDC_OIDC_KEYS_H

#include "controlplane/api/auth/oidc/oidc.h"
#include "lib/net/http/url_client.h"

enum { OIDC_MIN_FETCH_INTERVAL_MS = 1000, OIDC_REQUEST_MS = 10 * 1000 };

struct oidc_keys;

struct oidc_keys_options { /* the pointers are kept */
    struct loop *loop;
    struct url_client *http;
    struct url_tls *tls;
    struct oidc *oidc; /* receives the keys */
    const char *issuer;
    const char *discovery_url;  /* "": the well-known path below the issuer */
    void (*fetched)(void *ctx); /* after each fetch, also a failed one */
    void *ctx;
};

struct oidc_keys_status {
    uint64_t started, ended; /* numbers of fetches */
    struct err failure;      /* of the last one that ended */
    /* From the last discovery document; "" unless it has such an https URL. */
    char authorization_endpoint[HTTP_URL_BYTES], token_endpoint[HTTP_URL_BYTES];
};

int oidc_keys_new(const struct oidc_keys_options *o, struct oidc_keys **ret_keys) MUST_CHECK;
void oidc_keys_free(struct oidc_keys *k); /* accepts NULL */
const struct oidc_keys_status *oidc_keys_status(const struct oidc_keys *k);
/* True: a fetch is in progress or about to begin. False: the issuer's Retry-After forbids that. */
bool oidc_keys_demand(struct oidc_keys *k);

#endif
