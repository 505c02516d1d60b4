/*
 * Makes sure that only one machine acts as a Node: twins flashed from one image, clones of a disk,
 * or a replaced machine that is switched on again.
 *
 * The holder of a name is recorded in an annotation of the node's Lease, which changes only by
 * compare-and-swap. Its value is "OWNER.GENERATION.NONCE". OWNER is random and stays with the disk
 * (the file `name-claim`); GENERATION grows at every start, so that a copy of the disk falls
 * behind; NONCE tells two copies of the same generation apart.
 *
 *   the Lease                            what happens
 *   has this start's claim               held
 *   is absent, or has an earlier claim   claimed at once
 *     of this owner
 *   has no claim                         at once by a former holder; otherwise as below
 *   has another claim                    claimed if it is not renewed for 15 s, else the name is
 *                                        taken; a machine that was acting as the Node stops
 *
 * The founder of a cluster makes no claim, so it would not notice that it has been replaced. No
 * other machine gets that far: the API server refuses it a certificate or a Member of that name
 * (controlplane/api/auth/node_names.h).
 *
 * A former holder does not wait for an API that is unreachable. It checks as soon as it can.
 */
#ifndef JOIN_NAME_CLAIM_H
#define JOIN_NAME_CLAIM_H

#include "kube/client/client.h"

struct name_claim;

struct name_claim_options {
    struct client *client; /* with the node's credentials; outlives the claim */
    const char *node_name; /* outlives the claim */
    int dir_fd;            /* stays the caller's */
    /* All run from the loop. */
    void (*granted)(void *ctx);                  /* once: act as the Node */
    void (*lost)(void *ctx);                     /* once, after granted: stop acting */
    void (*status)(void *ctx, const char *text); /* why it is not granted yet */
    void *ctx;
};

int name_claim_new(const struct name_claim_options *o, struct name_claim **ret_claim) MUST_CHECK;
void name_claim_free(struct name_claim *c); /* accepts NULL */

#endif
