/* ACME client: one certificate order (RFC 8555) validated by http-01, or one request for renewal
 * information (RFC 9773). The caller serves the challenges and stores the order. */
#ifndef CTL_INGRESS_ACME_H
#define CTL_INGRESS_ACME_H

#include "lib/codec/json.h"
#include "lib/net/http/url_client.h"

enum { ACME_MAX_RETRY_AFTER_S = 8 * 24 * 3600 }; /* some rate limits last a week */

struct acme;

struct acme_options { /* texts and trees are copied */
    struct loop *loop;
    struct url_client *http;
    struct str directory;
    struct str trust_pem;       /* empty: the default roots */
    struct str cert_id;         /* of the present certificate (lib/port/cert_id.h), or empty */
    void (*changed)(void *ctx); /* the outcome; from the loop. It must not free the client. */
    void *ctx;

    /* For an order. */
    struct str email, account_key_pem;
    struct str order, key_pem; /* of an earlier outcome, to resume it; or empty */
    const struct json *hosts;  /* as member names; at most CERT_MAX_NAMES */
    /* Addresses that should serve the challenges at `port` before the CA is asked to validate. */
    const struct json *servers;
    uint16_t port;
};

struct acme_outcome {
    bool ended;
    const char *failure; /* or NULL */
    int64_t retry_at_s;  /* the last Retry-After, as a Unix time; or 0 */

    /* The order's URL and the certificate's private key. After a failure they remain only if the
     * order can be resumed. */
    struct str order, key_pem;
    const struct json *challenges; /* [{host, token, answer}]; NULL: not known yet */
    struct str chain_pem;          /* the result of an order */

    int64_t window_start_s, window_end_s; /* the result of a check; 0: the CA suggests none */
};

int acme_order_new(const struct acme_options *o, struct acme **ret_acme,
                   struct err *err) MUST_CHECK;
/* A new order pauses until this call says that the outcome's order and key are stored. */
void acme_order_stored(struct acme *m);
int acme_check_new(const struct acme_options *o, struct acme **ret_acme,
                   struct err *err) MUST_CHECK;
void acme_free(struct acme *m); /* accepts NULL */
const struct acme_outcome *acme_outcome(const struct acme *m);

#endif
