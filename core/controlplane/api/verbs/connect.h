/* Helpers for requests that are proxied to kubelets, shared by connect.c and usage.c
 * (metrics.k8s.io). */
#ifndef API_VERBS_CONNECT_H
#define API_VERBS_CONNECT_H

#include "controlplane/api/request.h"

enum { KUBELET_DEFAULT_PORT = 10250 };

/* Where a Node's kubelet listens, in the request's arena; no target yet. -E_NOT_FOUND: the node has
 * no address; -E_FORBIDDEN: one that must not be dialled; -E_NOMEM. */
int connect_find_kubelet(struct api_request *r, const struct json *node,
                         struct api_proxy_target *ret_place) MUST_CHECK;
/* Each ends the request. A target of NULL says that memory ran out. */
void connect_hand_over(struct api_request *r, const struct api_proxy_target *to);
void connect_to_kubelet(struct api_request *r, struct str node, const char *target,
                        const char *prefix);

#endif
