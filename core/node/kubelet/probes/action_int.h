/*
 * What action.c shares with the handlers that go over the network:
 *   web.c      httpGet and tcpSocket: the address, the request, redirects
 *   httpget.c  one connection of it
 *   health.c   grpc: the call Check of grpc.health.v1.Health
 * Each calls done once, from the loop; within it the object may be freed.
 */
#ifndef NODE_PROBES_ACTION_INT_H
#define NODE_PROBES_ACTION_INT_H

#include "node/kubelet/probes/action.h"

/* ---- action.c ---- */
struct tls;
int actions_tls_new(struct actions *a, struct tls **ret_tls) MUST_CHECK; /* a client that verifies nothing */

/* ---- httpget.c ---- */
struct httpget;
struct httpget_request {
    struct node *node;
    struct net_addr to;
    bool tls;
    struct str head; /* the whole request; NULL: connecting is all (tcpSocket) */
};
struct httpget_answer {
    const char *failure; /* there was no answer: why; else NULL */
    int status;          /* 0: connected, nothing was asked */
    struct str head;     /* of a 3xx: the status line and all headers; borrowed */
    struct str body;     /* of a 3xx; borrowed */
};
typedef void httpget_done_fn(void *ctx, const struct httpget_answer *answer);
int httpget_start(const struct httpget_request *r, httpget_done_fn *done, void *ctx, struct httpget **ret) MUST_CHECK;
void httpget_free(struct httpget *h); /* accepts NULL */

/* ---- web.c ---- */
struct web;
/* The address of a target (an httpGet, a tcpSocket or a grpc): its host or the pod's, its port or that of
 * the container's port of that name. The family is 0 for a host name, which has yet to be resolved. */
int web_address(struct container *c, const struct json *container, const struct json *target,
                struct net_addr *ret_addr, struct err *err) MUST_CHECK;
/* hook: any answer is a success. */
int web_start(struct container *c, const struct json *container, const struct json *handler, bool hook,
              action_done_fn *done, void *ctx, struct web **ret_web, struct err *err) MUST_CHECK;
void web_free(struct web *w); /* accepts NULL */

/* ---- health.c ---- */
struct health;
int health_start(struct container *c, const struct json *container, const struct json *grpc, action_done_fn *done,
                 void *ctx, struct health **ret_health, struct err *err) MUST_CHECK;
void health_free(struct health *h); /* accepts NULL */

#endif
