/*
 * A control plane without a majority: what is said then, and the one act that ends it where the
 * majority is gone for good. Everything here is answered from what this machine holds.
 *
 * POST members/NAME/recover?lost=ADDRESS,ADDRESS at the API of the node NAME, a survivor: it goes on
 * alone (store/survivor.h). `lost` repeats the addresses of all other members, so that nobody does it
 * who has not read which they are. Refused while a majority can be reached.
 */
#ifndef API_MACHINE_QUORUM_H
#define API_MACHINE_QUORUM_H

#include "controlplane/api/request.h"

/* Whether a member is this one, or is connected to it. */
bool quorum_is_connected(const struct api *api, const struct raft_member *m);

/* Who leads and how far it is; or why nothing can be read or written here, who is missing, and what to
 * do. */
void quorum_explain(struct api *api, struct buf *out);
/* 503 with that. */
void quorum_fail(struct api_request *r);

bool quorum_is_recovery(const struct api_request *r); /* and must not wait for the others */
void quorum_recover(struct api_request *r);

#endif
