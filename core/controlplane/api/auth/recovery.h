/*
 * The certificate that this node has issued for its owner's recovery.pub. It is recorded with an
 * event as soon as the store takes writes. Until it expires, anybody may fetch it: it is useless
 * without the private key, and its owner has no other credentials.
 */
#ifndef API_AUTH_RECOVERY_H
#define API_AUTH_RECOVERY_H

#include "controlplane/api/request.h"

/* Whether the request is for that certificate, and there is one. */
bool access_recovery_requested(const struct api_request *r);
void access_recovery_serve(struct api_request *r);
void access_recovery_tick(struct api *api);
void access_recovery_free(struct api *api);

#endif
