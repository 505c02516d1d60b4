/*
 * The cluster's CIDRs and domain (lib/ipc/cluster_net.h) in the store, under a key that the API
 * does not serve. The leader of an empty store writes those of its keelson.yaml before any object.
 * The defaults are not written, so a store with objects and without the key has the defaults.
 */
#ifndef JOIN_CLUSTER_RECORD_H
#define JOIN_CLUSTER_RECORD_H

#include "controlplane/store/store.h"
#include "lib/ipc/role_env.h"

struct cluster_record { /* zeroed at first; it must outlive the store */
    bool settled;       /* start.cluster is the cluster's, so objects may be created */
    bool writing;
    bool stopped; /* this process has other values: it is restarted, or has said what is wrong */
};

/* Call it until `settled`. Returns whether the API may be served, which a node that has the values
 * from an earlier start also does before its store is current. */
bool cluster_record_settle(struct cluster_record *r, struct role_env *env, struct store *store);

#endif
