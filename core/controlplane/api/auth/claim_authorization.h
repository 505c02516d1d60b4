/*
 * Who may change which part of a ResourceClaim's status. Besides resourceclaims/status, the
 * allocation and reservations need resourceclaims/binding in the whole cluster, and the status of a
 * driver's devices needs resourceclaims/driver with that driver as the name. Source: KEP-4817.
 */
#ifndef API_AUTH_CLAIM_AUTHORIZATION_H
#define API_AUTH_CLAIM_AUTHORIZATION_H

#include "controlplane/api/write.h"

/* Whether the writer has resourceclaims/binding, as schedulers do. */
bool claim_may_bind(const struct write *w, const char *verb);
void claim_status_authorize(struct write *w); /* adds to w->errors */

#endif
