/*
 * The front proxy CA. It signs only the client certificate with which the API server calls
 * aggregated API servers, and those trust no other CA to name a user in headers.
 *
 * Each generation of the cluster CA has one, derived from its key. All members therefore have the
 * same, also after a join or a restore, and it is rotated and revoked with the cluster CA.
 *
 * Aggregated servers learn of a new CA with a delay, and some only when they restart. The client
 * certificate is therefore followed by cross-certificates that lead to what they trusted before:
 * earlier front proxy CAs, or in an upgraded cluster the cluster CA, until its next rotation.
 * No certificate leads from a front proxy CA to the cluster CA's clients.
 */
#ifndef KEYS_PROXY_CA_H
#define KEYS_PROXY_CA_H

#include "controlplane/keys/ca_set.h"

/* The number of rotations whose cross-certificates are kept, to fit in CA_SET_MAX_BYTES. */
enum { PROXY_CA_ROTATIONS_KEPT = 3 };

/* Appends the client certificate for a key with its chain, and the bundle of front proxy CAs.
 * cluster: the set's signing CA. */
int proxy_ca_issue(const struct ca_set *set, const struct pki_ca *cluster,
                   enum keys_proxy_trust trust, const struct crypto_key *public_key, int64_t now_s,
                   struct buf *out_chain, struct buf *out_bundle, struct err *err) MUST_CHECK;

/* Cross-signs the front proxy CA of the next generation, after ca_set_add_next and with the keys
 * that it returned. Releases before stored format 4 cannot follow such a set. */
int proxy_ca_sign_next(struct ca_set *set, const struct pki_ca *cluster, struct str next_keys_pem,
                       struct err *err) MUST_CHECK;

#endif
