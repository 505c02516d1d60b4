/*
 * What a worker keeps of having joined, in the directory of its role `node`, mode 0600:
 *
 *   ca.crt        the cluster's trust bundle
 *   ca.pin        join.ca_hash as it was when the bundle last changed, which may have dropped that CA
 *   client.pem    certificate and key of system:node:NAME
 *   serving.pem   certificate and key of the kubelet's port; before them a line with the names in it
 *   dns.pem       certificate and key of `dns`; see dns_identity.h
 *   endpoints     the API servers as the cluster named them last, one a line
 *   name-claim    see name_claim.h
 *   discovered-ca.crt   the CA that the token has signed, for the rescue port of a node that then fails to
 *                 join. A control plane node has it in the directory of `control`.
 */
#ifndef JOIN_JOIN_FILES_H
#define JOIN_JOIN_FILES_H

#include "kube/client/https.h"
#include "lib/port/crypto.h"

#define JOIN_CA_PIN "ca.pin"
#define JOIN_DISCOVERED_CA "discovered-ca.crt"

enum { JOIN_PEM_MOST = 64 * 1024 };

struct join_pair { /* a certificate with its key; empty: there is none */
    struct buf names, cert_pem, key_pem;
    struct crypto_key *key;
    int64_t from_s, until_s; /* by the issuer's clock */
    uint64_t issuer_id;
    int64_t obtained_s;      /* by this node's */
};

void join_pair_init(struct join_pair *p);
void join_pair_done(struct join_pair *p);
bool join_pair_there(const struct join_pair *p);
/* Takes key over, also on failure. -E_INVALID when the certificate is not of that key. */
int join_pair_set(struct join_pair *p, struct str names, struct str cert_pem, struct crypto_key *key,
                  int64_t obtained_s, struct err *err) MUST_CHECK;

/* What is malformed is told in the log and taken for absent. */
void join_files_read_pair(int dir_fd, const char *file, struct join_pair *p);
int join_files_write_pair(int dir_fd, const char *file, const struct join_pair *p, struct err *err) MUST_CHECK;
void join_files_read_ca(int dir_fd, struct buf *ret_pem);
int join_files_write_ca(int dir_fd, struct str pem, struct err *err) MUST_CHECK;
void join_files_write_discovered_ca(int dir_fd, struct str pem); /* unless it is empty or unchanged */
size_t join_files_read_servers(int dir_fd, struct client_server *to, size_t room);
void join_files_write_servers(int dir_fd, const struct client_server *servers, size_t count);

#endif
