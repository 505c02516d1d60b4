/* NodeRestriction's rule for the audiences of the tokens that a node requests (KEP-4412). */
#ifndef API_ADMISSION_TOKEN_AUDIENCE_H
#define API_ADMISSION_TOKEN_AUDIENCE_H

#include "controlplane/api/write.h"

/* w->object is the TokenRequest, and `pod` the node's pod that it is bound to. The audience must be
 * one that the pod's volumes or their CSI drivers ask for, or one that RBAC grants the node with
 * the verb request-serviceaccounts-token-audience. Nonzero: the request has been refused. */
int admit_token_audience(struct write *w, const struct json *pod);

#endif
