/*
 * The cluster's CertificateRevocations, as servers enforce them. A certificate is identified by
 * what its CA signed, never by its fingerprint: anybody can alter an ECDSA signature so that it
 * stays valid.
 *
 * Between processes and on disk the list is text, with one line for each revocation:
 *
 *   SECONDS KEY USER    the certificates for this key: the hex SHA-256 of a SubjectPublicKeyInfo
 *   SECONDS - USER      the user's certificates that were issued before SECONDS since 1970
 *
 * Both also void the certificate requests that the user made before SECONDS. The API server adds a
 * line for each control plane node, which it never stores:
 *
 *   0 * USER            the user's certificates that were requested (lib/port/credentials.h)
 */
#ifndef WIRE_REVOCATION_LIST_H
#define WIRE_REVOCATION_LIST_H

#include "lib/base/map.h"
#include "lib/codec/json.h"
#include "lib/net/conn.h"

enum { REVOCATIONS_MAX = 2048, REVOCATION_LIST_MAX_BYTES = 1024 * 1024 };

#define REVOKED_MESSAGE "the certificate has been revoked"

struct revocation_list { /* all zeros: empty */
    struct map keys, users;
};

/* Appends the line of a valid CertificateRevocation. */
void revocation_list_write(struct buf *out, const struct json *revocation);
/* Appends the line of a control plane node. */
void revocation_list_write_reserved(struct buf *out, struct str node_name);
/* Replaces the content. -E_SYNTAX, -E_NOMEM: it is unchanged. */
int revocation_list_load(struct revocation_list *list, struct str text) MUST_CHECK;
void revocation_list_done(struct revocation_list *list);

bool revocation_list_has(const struct revocation_list *list, const char *user,
                         const uint8_t public_hash[SHA256_BYTES], int64_t issued_s);
/* Whether the user is a control plane node. The next two functions take that into account. */
bool revocation_list_reserves(const struct revocation_list *list, const char *user);
bool revocation_list_has_cert(const struct revocation_list *list, const struct cert_info *cert);
bool revocation_list_has_peer(const struct revocation_list *list, struct conn *conn);
bool revocation_list_voids_request(const struct revocation_list *list, const char *user,
                                   int64_t created_s);
/* Aborts the connections whose peer has a revoked certificate. */
void revocation_list_enforce(const struct revocation_list *list, struct conn_group *connections);

#endif
