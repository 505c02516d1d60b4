/*
 * Token and authorization webhooks, as api.auth_webhooks of keelson.yaml configures them.
 *
 *   review.h          a request's calls, and how it waits for them
 *   token_review.h    TokenReview
 *   access_review.h   SubjectAccessReview and matchConditions
 */
#ifndef API_AUTH_WEBHOOK_WEBHOOKS_H
#define API_AUTH_WEBHOOK_WEBHOOKS_H

#include "controlplane/api/auth/webhook/kubeconfig.h"
#include "controlplane/api/auth/webhook/review_cache.h"

enum { AUTH_WEBHOOKS_SETTINGS_BYTES = 32 * 1024 };

struct api;
struct cel_program;

struct auth_webhook {
    const char *name; /* for messages: "the token webhook" */
    const char *kind, *api_version;
    const char *verdict; /* the member of `status` that selects the TTL */
    int64_t timeout_ms, accepted_ttl_ms, refused_ttl_ms;
    struct webhook_kubeconfig kubeconfig;
    struct url_tls *tls; /* from the first call on */
    struct review_cache cache;
};

struct authorizer {
    enum { AUTHORIZER_NODE, AUTHORIZER_RBAC, AUTHORIZER_WEBHOOK } type;
    struct auth_webhook *webhook;
    struct cel_program **conditions; /* ends with NULL */
    bool denies_on_failure;
    struct authorizer *next;
};

struct auth_webhooks {
    struct arena arena;
    struct auth_webhook *token;     /* or NULL */
    struct authorizer *authorizers; /* NULL: Node and RBAC */
};

/* Sets api->auth_webhooks, before the first request. fd has the validated settings as JSON, or is
 * -1; it is closed. */
int auth_webhooks_open(struct api *api, int fd, struct err *err) MUST_CHECK;
void auth_webhooks_expire(struct auth_webhooks *all, int64_t now_ms); /* caches; accepts NULL */
void auth_webhooks_free(struct auth_webhooks *all); /* accepts NULL; all requests have ended */

#endif
