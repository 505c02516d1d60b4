/*
 * Tracks the use of token Secrets, and retires unused ones (KEP-2799).
 *
 * Every member labels a Secret with the day on which its token is used. The leader invalidates one
 * that was not used for a year, and deletes it after another, but only if its service account lists
 * it in `secrets` and no pod refers to it.
 */
#ifndef API_AUTH_SIGNING_TOKEN_USAGE_H
#define API_AUTH_SIGNING_TOKEN_USAGE_H

#include "controlplane/api/request.h"

/* In kube-system. Its key `since` is the day on which tracking began. */
#define TOKEN_USAGE_CONFIG_MAP "kube-apiserver-legacy-service-account-token-tracking"

struct plan;

/* For a verified token. The label is written in the background. -E_UNAUTHORIZED: the token has
 * been invalidated; -E_NOMEM. */
int token_usage_record(struct api_request *r, const struct json *secret, const struct json *account,
                       struct err *err) MUST_CHECK;
void token_usage_free(struct api *api);

/* Whether use has been tracked for long enough to call any token unused. */
bool token_usage_is_known(struct api *api, struct arena *a);
/* Adds the write that is due for the Secret, if any. The Secret has its resourceVersion, or is
 * NULL. -E_NOMEM. */
int token_usage_clean_up(struct api *api, const struct json *secret, struct plan *p) MUST_CHECK;

#endif
