/* The ACME client's state, and its requests: one at a time, each with the step that receives its
 * response. acme.c sends them; acme_order.c and acme_check.c have the steps. */
#ifndef CTL_INGRESS_ACME_INT_H
#define CTL_INGRESS_ACME_INT_H

#include "controlplane/controllers/ingress/acme.h"
#include "lib/base/backoff.h"
#include "lib/loop/activity.h"
#include "lib/port/crypto.h"

enum { ACME_NONCE_BYTES = 256, ACME_KEY_BYTES = 64 * 1024 };

/* response: the body, if it is JSON. */
typedef void acme_step_fn(struct acme *m, const struct json *response);

enum acme_method {
    ACME_POST,        /* signed, to the directory's origin; without a payload, POST-as-GET */
    ACME_GET,         /* to the directory's origin */
    ACME_GET_PUBLIC,  /* to any https origin that is not local */
    ACME_GET_INGRESS, /* to one of our nodes; the step also receives failures */
};

struct acme_request {
    enum acme_method method;
    const char *url;
    const struct json *payload;
    const char *host; /* for ACME_GET_INGRESS */
    acme_step_fn *step;
    /* For a status of 400 to 499 other than 429. NULL: acme_fail_response. */
    acme_step_fn *rejected;
    /* Runs instead of a repetition if the request may have taken effect. NULL: it is repeated. */
    acme_step_fn *uncertain;
};

struct acme {
    struct acme_options o;
    struct acme_outcome outcome;
    struct arena arena;
    struct url_tls *tls;
    struct http_url origin;
    const struct json *directory;
    int64_t deadline_ms;

    struct acme_request request;
    struct url_request *in_flight;
    struct loop_timer timer;
    struct activity_callback timer_callback;
    unsigned bad_nonces, errors;
    int64_t first_pause_ms;
    struct backoff backoff;
    char nonce[ACME_NONCE_BYTES];

    /* The last response; valid during its step. */
    const struct url_result *result;
    const char *location;

    /* acme_order.c */
    struct crypto_key *account_key, *key;
    const char *jwk, *account;
    const struct json *authorizations;
    const struct json *at; /* the authorization, server or challenge in turn */
    struct json *challenges;
    int64_t self_check_until_ms;
    bool awaits_store, may_replace, finalized;
    unsigned finalize_attempts;
};

/* Starts by fetching the directory for `step`. The caller frees it if anything else fails. */
int acme_new(const struct acme_options *o, acme_step_fn *step, struct acme **ret_acme,
             struct err *err) MUST_CHECK;
void acme_send(struct acme *m, struct acme_request request);
/* From a step: delays the request that was just set, or repeats the last one, by the response's
 * Retry-After or else by a growing pause. */
void acme_wait(struct acme *m);
/* Sets outcome.retry_at_s from the response. Returns the delay; -1: it has no Retry-After. */
int64_t acme_note_retry_after(struct acme *m, int64_t max_ms);
void acme_end(struct acme *m);
void acme_fail(struct acme *m, const char *why); /* NULL: out of memory */
acme_step_fn acme_fail_response;                 /* with the status and the problem's detail */
const char *acme_base64url(struct arena *a, struct str bytes); /* never NULL */

#endif
