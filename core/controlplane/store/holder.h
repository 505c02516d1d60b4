/*
 * What the sharing of the quota (shares.h) knows about API objects: whom a value counts against,
 * and how much an update is needed.
 */
#ifndef STORE_HOLDER_H
#define STORE_HOLDER_H

#include "controlplane/store/store.h"

/* The namespace that has the object or caused it. For other cluster-scoped objects it is their
 * /GROUP/RESOURCE/, and for keys that are no API objects it is empty. Points into the arguments. */
struct str store_holder(struct str key, struct str text);
struct str store_value_holder(const struct store_value *v);

enum store_update {
    STORE_UPDATE_ORDINARY,
    STORE_UPDATE_WORKLOAD,  /* a status, a number of replicas, or endpoints */
    STORE_UPDATE_LEASE,     /* of a small one */
    STORE_UPDATE_ESSENTIAL, /* the start of a deletion, or a bound pod's status */
};

enum store_update store_update_of(const struct store_value *old, struct str text);
/* A ResourceQuota, with which an administrator stops the growth. */
bool store_key_limits_holder(struct str key);

#endif
