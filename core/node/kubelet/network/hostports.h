/*
 * Ports of the node that lead to its pods (hostPort). A pod's are open from when it has a sandbox until it
 * has ended; whoever makes the rules is told of all that are open whenever that changes.
 */
#ifndef NODE_NETWORK_HOSTPORTS_H
#define NODE_NETWORK_HOSTPORTS_H

#include "node/kubelet/types.h"

struct net_addr;

int hostports_new(struct node *n, struct hostports **ret_hostports) MUST_CHECK;
void hostports_free(struct hostports *h); /* accepts NULL */
void hostports_pod_free(struct pod *p);
void hostports_sync(struct step *s);    /* after each step of work on a pod */
void hostports_forget(struct pod *p);   /* the pod is gone */
void hostports_tell(struct node *n);    /* later in this turn, also when nothing changed */
/* Writes "pod NAMESPACE/NAME" if a hostPort leads to this address. Returns when the pod was created, in
 * milliseconds; INT64_MAX: unknown. */
int64_t hostports_describe_pod(void *node, const struct net_addr *pod, char *name, size_t size);

#endif
