/* Names that the API server, the nodes and the command line share for client credentials. */
#ifndef PORT_CREDENTIALS_H
#define PORT_CREDENTIALS_H

#include <stdbool.h>
#include <stdint.h>

/* Bound to cluster-admin, and admitted by the rescue port. Only a user who has every permission can
 * approve a certificate of this group. */
#define ADMIN_GROUP "keelson:admins"

#define REVOCATIONS_PATH "/apis/machine.keelson.dev/v1alpha1/certificaterevocations"
/* On every NodeMachine while there are revocations. Nodes watch them only then. */
#define REVOCATIONS_ANNOTATION "machine.keelson.dev/certificate-revocations"
/* A node's copy for its rescue port, in the directory of `node`: see lib/net/revocation_list.h. */
#define REVOCATIONS_FILE "revocations"

/* The public key that the owner leaves on the boot partition, or in a host's data directory. */
#define RECOVERY_FILE "recovery.pub"
/* Where that node serves the certificate for it, followed by the CA bundle, to anybody. */
#define RECOVERY_PATH "/recovery-certificate"

enum {
    CLIENT_LIFETIME_MAX_S = 365 * 24 * 3600,
    ADMIN_LIFETIME_MAX_S = 10 * CLIENT_LIFETIME_MAX_S,
    /* A revocation reaches this far past its creation: until it is committed, the revoked
     * credential can still request a certificate. */
    REVOCATION_MARGIN_S = 2,
    REQUESTED_BACKDATE_S = 300, /* for clocks that are a little behind */
};

/* Whether a certificate was issued for a CertificateSigningRequest. Since 0.2.0, those are
 * backdated by exactly that much. What a control plane node issues to itself never is: it is valid
 * from the start of the CA. A requester chooses neither time. */
static inline bool certificate_was_requested(int64_t not_before_s, int64_t issued_s)
{
    return issued_s - not_before_s == REQUESTED_BACKDATE_S;
}

#endif
