/*
 * The supervisor's copy of the cluster's CIDRs and domain (lib/ipc/cluster_net.h), with which it
 * starts the roles and binds cluster DNS. A node that has not learned them yet starts with those of
 * keelson.yaml. When `control`, or without one `node`, reports the cluster's, they are stored, and
 * if they differ the roles restart. So a node boots with them even if no API server responds.
 */
#ifndef INIT_SUPERVISOR_CLUSTER_H
#define INIT_SUPERVISOR_CLUSTER_H

#include "lib/ipc/start_msg.h"

struct supervisor;

struct supervisor_cluster {
    char path[START_PATH + sizeof CLUSTER_NET_FILE + 1];
    bool stored;         /* the file has start.cluster, or a child is writing it */
    struct net_addr dns; /* where the sockets are bound; family 0: nowhere */
};

/* Once the stored format is known, before roles start. Fails if DNS cannot be bound. */
int supervisor_cluster_load(struct supervisor *s, struct err *err) MUST_CHECK;
/* Opens, moves or closes the sockets of cluster DNS after a change. Nothing before the load. */
void supervisor_cluster_rebind(struct supervisor *s);
/* MSG_CLUSTER from a role. */
void supervisor_cluster_message(struct supervisor *s, enum role_id from, const struct imsg_in *m);

#endif
