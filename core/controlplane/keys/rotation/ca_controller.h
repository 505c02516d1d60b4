/*
 * Rotates the cluster CA and the peer CA, on the leader: for a KeyRotation that names `CA`, and by
 * creating such a KeyRotation well before a CA expires. It also warns of expiry.
 *
 *   Pending --create next--> Distributing --sign with it--> Reissuing ------------> Complete
 *                                                               '--> Revoking --------^
 *
 *   Pending       no node runs a release without rotation, and the members use the stored set
 *   Distributing  connected members have the new keys, and Ready nodes trust the new CA
 *   Reissuing     they all have certificates of the new CA
 *   Revoking      nothing depends on a previous CA; then they all have dropped it
 *
 * Each line is what ends the phase. Nodes that are off hold up only a revocation: cross-signing
 * lets them catch up later. All state is in the store (ca_member.h), so any leader can continue.
 */
#ifndef KEYS_ROTATION_CA_CONTROLLER_H
#define KEYS_ROTATION_CA_CONTROLLER_H

#include "controlplane/keys/rotation/ca_member.h"
#include "kube/client/cache.h"

struct ca_controller;

struct ca_controller_options { /* all of it outlives the controller */
    struct ca_member *member;
    struct client *client;
    struct cache_set *caches;
    bool (*connected)(void *ctx, uint64_t replica); /* unused with an external etcd */
    void *ctx;
};

int ca_controller_new(const struct ca_controller_options *o,
                      struct ca_controller **ret_controller) MUST_CHECK;
void ca_controller_free(struct ca_controller *c); /* accepts NULL */

#endif
