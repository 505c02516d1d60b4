/*
 * Keeps the members of the store connected when their addresses change, with or without quorum.
 *
 * While a member is not connected, the transport (controlplane/store/peers/peers.h) gets hints: the
 * candidates of candidates.h, from store.peers and the LAN, and the addresses of the other members,
 * for those that have swapped them. Once a member has proven itself at a new address, that is
 * written to its Member, which the leader applies to the membership
 * (controlplane/controllers/nodes/members.c). Every member does so, since the leader may be the one
 * that cannot find it.
 */
#ifndef JOIN_MEMBER_ADDRESSES_H
#define JOIN_MEMBER_ADDRESSES_H

#include "controlplane/api/api.h"
#include "controlplane/store/peers/peers.h"
#include "lib/ipc/role_env.h"

struct member_addresses;

/* store and peers outlive it. */
int member_addresses_new(struct role_env *env, struct store *store, struct peers *peers,
                         struct member_addresses **ret_addresses) MUST_CHECK;
/* From now on Members are updated. api outlives it. Accepts NULL for m. */
void member_addresses_set_api(struct member_addresses *m, struct api *api);
void member_addresses_free(struct member_addresses *m); /* accepts NULL */

#endif
