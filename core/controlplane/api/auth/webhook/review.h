/*
 * A request's calls of token and authorization webhooks. A review whose result is not known is
 * queued. The request waits for all queued reviews, and then repeats the step that needed them. It
 * keeps the results, failures too, so that it makes progress whatever the cache does.
 */
#ifndef API_AUTH_WEBHOOK_REVIEW_H
#define API_AUTH_WEBHOOK_REVIEW_H

#include "controlplane/api/auth/webhook/webhooks.h"
#include "controlplane/api/request.h"

enum { MAX_REVIEWS = 256, REVIEW_RESPONSE_BYTES = 256 * 1024 };

/* The response's `status`, in the arena. -E_UNAVAILABLE: the webhook has failed, as err says.
 * -E_AGAIN: see auth_reviews_wait. -E_NOMEM. */
int auth_review(struct api_request *r, struct arena *a, struct auth_webhook *h,
                const struct json *spec, struct json **ret_status, struct err *err) MUST_CHECK;
bool auth_reviews_pending(const struct api_request *r);
/* For a request with pending reviews. REQUEST_WAITS; or without responding, -E_NOMEM, -E_TOO_MANY
 * for API_POOL_OIDC_BYTES, or -E_LIMIT for MAX_REVIEWS. After those, none is pending. */
int auth_reviews_wait(struct api_request *r, void (*resume)(struct api_request *r)) MUST_CHECK;
/* Cancels its calls, and forgets their results. */
void auth_reviews_release(struct api_request *r);

#endif
