/* Index of pods by node, so that the cost of a kubelet's list depends on its own pods and not on
 * the cluster's. Built on the first such list at the latest, and maintained by a watch. */
#ifndef API_VERBS_NODE_PODS_H
#define API_VERBS_NODE_PODS_H

#include "controlplane/api/object.h"

/* The node whose pods alone are selected; empty for any other selection. */
struct str node_pods_selected(const struct selection *s);
/* The node of a stored pod: a store_facet_fn whose ctx is the pods' kind. */
int node_pods_facet(const void *ctx, struct store_value *pod, struct str *ret_node);

/* Replaces a snapshot of the newest revision by one that holds only the selected node's pods, if
 * they are at most `most` (0: any number). Otherwise, and without memory, it stays as it is. */
void node_pods_narrow(struct api *api, const struct selection *s, size_t most,
                      struct store_snapshot **snap);
/* One step of building the index in advance, which reads a bounded number of bytes. *next is the
 * pod to go on with, referenced; NULL before the first step and after the last. */
void node_pods_prepare(struct api *api, struct store_value **next);
void node_pods_free(struct api *api);

#endif
