/*
 * How a control-plane node becomes a member of a cluster that there is: it finds and believes the cluster
 * as workers do (find.h), asks an API server by creating its Member object; waits until the leader has sealed the cluster's keys for its role
 * keys; and gives them to keys. Then the leader sends it the state (core/ctl/members.c).
 */
#ifndef JOIN_JOIN_MEMBER_H
#define JOIN_JOIN_MEMBER_H

#include "controlplane/keys/keys_client.h"

struct join_member;

struct join_member_options {
    struct role_env *env; /* start.join, start.node_name */
    struct keys_client *keys;
    int dir_fd;          /* for JOIN_DISCOVERED_CA; stays the caller's */
    uint64_t id;         /* of the replica */
    const char *address; /* where the other replicas reach it; kept */
    struct str token;    /* kept */
};

int join_member_new(const struct join_member_options *o, struct join_member **ret_join) MUST_CHECK;
/* The replica has become a member. Until then, a Member that was lost is created again. Accepts NULL. */
void join_member_finish(struct join_member *j);
/* After keys_client_free; accepts NULL. */
void join_member_free(struct join_member *j);

#define JOIN_MEMBER_IGNORED                                                                       \
    "join is ignored, because this machine already has a cluster of its own. Remove join, or "    \
    "erase that cluster and its volumes first: run keelson uninstall --delete-data and install "  \
    "again, or reset an appliance"

/* Whether a member is told to join a cluster other than its own, whose trust bundle is ca_pem. */
bool join_member_is_ignored(const struct start_join *join, int dir_fd, struct str ca_pem, bool alone);

#endif
