/*
 * kube-public/cluster-info, fetched from a server that nobody vouches for yet: believed once it is
 * signed with the token (a JWS with detached content, HS256) and, where a hash is given, once its
 * CA's public key has it. Pure.
 */
#ifndef JOIN_JOIN_INFO_H
#define JOIN_JOIN_INFO_H

#include "lib/base/buf.h"
#include "lib/codec/json.h"

struct join_info {
    struct str ca_pem; /* in the arena; with a hash, only that CA of the bundle */
};

/* map: the ConfigMap. token "ID.SECRET"; ca_hash "sha256:HEX" or "". -E_UNAUTHORIZED: not signed with
 * this token, or of another CA; -E_INVALID: no cluster-info; -E_NOMEM. */
int join_info_read(struct arena *a, struct str map, struct str token, const char *ca_hash,
                   struct join_info *ret_info, struct err *err) MUST_CHECK;
/* Has a CA of the bundle that public key? "" as hash: any. */
int join_info_check_ca(struct str ca_pem, const char *ca_hash, struct err *err) MUST_CHECK;

#endif
