/*
 * Ways back to kubelets that cannot be dialled. Such a node keeps a trunk (wire/mux.h) open to one
 * front of each control plane. That front stands in for the kubelet on a port of the loopback, and
 * tells the other fronts of its machine. TLS goes from end to end as if the node had been dialled,
 * so the port gives nobody a right. Only a node's own certificate opens a way under its name.
 */
#ifndef FRONT_WAYS_H
#define FRONT_WAYS_H

#include "link/role_env.h"
#include "wire/http/http_server.h"

struct ways;

/* Takes the links to the other fronts. Lives as long as the process. */
int ways_new(struct role_env *env, struct ways **ret_ways) MUST_CHECK;
/* Replaces *at if there is a way to that node: by the newest, since an older one may be dead
 * without knowing it yet. Accepts NULL for the first two. */
void ways_lead(const struct ways *all, const char *node, struct net_addr *at);

enum way_wish { WAY_UNASKED, WAY_NEEDLESS, WAY_WANTED };
enum way_wish ways_wish(const struct http_request *r, const struct http_head *head);
/* Answers a complete request that has a wish. r is gone after. */
void ways_answer(struct ways *all, struct http_request *r, enum way_wish wish);

#endif
