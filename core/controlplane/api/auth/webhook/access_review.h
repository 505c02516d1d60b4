/* An authorization webhook's decision: its matchConditions, the SubjectAccessReview and its
 * failurePolicy. */
#ifndef API_AUTH_WEBHOOK_ACCESS_REVIEW_H
#define API_AUTH_WEBHOOK_ACCESS_REVIEW_H

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/webhook/webhooks.h"

/* Compiles a match condition. On failure, err has what was expected. */
int access_review_compile(struct arena *a, struct str expression, struct cel_program **ret,
                          struct err *err) MUST_CHECK;
/* As auth_decide. */
enum auth_decision access_review_decide(const struct authorizer *z, struct api_request *r,
                                        const struct auth_ask *ask, struct buf *reason,
                                        struct err *failure);

#endif
