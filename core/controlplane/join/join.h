/*
 * How a worker's role `node` becomes part of a cluster, and stays it: the first time by endpoint and
 * bootstrap token, then by the certificates that it keeps in its directory (join_files.h) and renews
 * long before their end. A restart needs no token.
 */
#ifndef JOIN_JOIN_H
#define JOIN_JOIN_H

#include "controlplane/join/identity.h"

int join_open(struct role_env *env, struct identity *ret_identity, struct err *err) MUST_CHECK;

#endif
