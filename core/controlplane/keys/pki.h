/* The cluster's certificates: the CA, and what it signs. */
#ifndef KEYS_PKI_H
#define KEYS_PKI_H

#include "lib/base/buf.h"
#include "controlplane/keys/keys_msg.h"
#include "lib/ipc/start_msg.h"
#include "lib/port/crypto.h"

struct pki_ca {
    struct crypto_key *key;
    struct buf cert_pem, key_pem;
    struct buf trust_pem; /* what its users trust: cert_pem, and after a rotation other CAs too */
    struct buf chain_pem; /* cross-certificates, which follow each certificate that it issues */
};

/* now_s: seconds since 1970. The CA is valid from a day earlier. */
int pki_ca_make(const char *name, int64_t now_s, struct pki_ca *ret_ca, struct err *err) MUST_CHECK;
/* The same, valid from the year 2000: for a node, whose clock may be wrong by years. */
int pki_ca_make_backdated(const char *name, int64_t now_s, struct pki_ca *ret_ca, struct err *err) MUST_CHECK;
/* A CA to replace `previous`. Its chain_pem is its certificate as signed by `previous`, or empty if
 * that may not sign CAs. */
int pki_ca_make_successor(const struct pki_ca *previous, const char *name, int64_t now_s, struct pki_ca *ret_ca,
                          struct err *err) MUST_CHECK;
/* From PEM text that holds the certificate and its private key, checked to belong together. */
int pki_ca_parse(struct str pem, struct pki_ca *ret_ca, struct err *err) MUST_CHECK;
void pki_ca_done(struct pki_ca *ca);

struct json;

struct pki_subject { /* what the profiles fill in */
    const char *node_name;
    const struct machine_net *net;
    const char *endpoint; /* HOST:PORT or "" */
    struct net_addr virtual_addr; /* family 0: none */
    uint64_t member; /* KEYS_PEER: id of the replica */
    const struct cluster_net *cluster; /* KEYS_FRONT_SERVING */
    const struct json *sans; /* likewise: api.cert_sans, or NULL */
};
enum { PKI_API_PERIOD_S = 90 * 24 * 3600 }; /* counted from 1970 */
/* Appends the certificate of a role's public key. *ret_not_after_s: when it ends. That of
 * KEYS_FRONT_SERVING is reproducible, and dated to the start of the period (api_identity.h). */
int pki_issue(const struct pki_ca *ca, enum keys_profile profile, const struct pki_subject *subject,
              const struct crypto_key *public_key, int64_t now_s, struct buf *out, int64_t *ret_not_after_s,
              struct err *err) MUST_CHECK;

/* Appends the certificate that a request of the certificates API asks for, if its signer may grant
 * such a subject, names and usages (enum keys_usage). -E_FORBIDDEN with why. */
int pki_grant(const struct pki_ca *ca, enum keys_signer signer, struct str csr_pem, unsigned usage,
              int64_t seconds, int64_t now_s, struct buf *out, struct err *err) MUST_CHECK;

/* -E_FORBIDDEN if a request has a name or address that the owner has given the API: a node with such a
 * certificate would pass for it. */
int pki_check_not_api(const struct pki_subject *api, struct str csr_pem, struct err *err) MUST_CHECK;

/* Appends a certificate of system:masters for 30 days. Its user is named after the key, so no
 * earlier revocation covers it. */
int pki_issue_recovery(const struct pki_ca *ca, const struct crypto_key *public_key, int64_t now_s, struct buf *out,
                       struct err *err) MUST_CHECK;

/* A complete admin.kubeconfig with a fresh key: kubernetes-admin of system:masters. server:
 * "https://HOST:PORT". */
int pki_admin_kubeconfig(const struct pki_ca *ca, const char *cluster, const char *server, int64_t now_s,
                         struct buf *out, struct err *err) MUST_CHECK;

/* "AB:CD:..." of the first 16 bytes of the SHA-256 over the certificate's DER. */
enum { PKI_FINGERPRINT_TEXT = 48 };
int pki_fingerprint(struct str cert_pem, char ret_text[PKI_FINGERPRINT_TEXT], struct err *err) MUST_CHECK;

#endif
