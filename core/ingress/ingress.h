/*
 * The role `ingress`: HTTP and TLS from outside to the pods of Services. It has no credentials for
 * the API. The role `node` feeds it route sets and endpoints, and the supervisor binds its ports.
 *
 * A map of the folder
 *   feed.c                      in `node`: demands the role and feeds it
 *   ingress.c                   the role's life, and the other end of the feed
 *   route_set.c, route_table.c  routes; target.c: hosts and paths; endpoints.c: where they lead
 *   names.c                     backends that are known by a DNS name
 *   listener.c                  ports; burden.c: what their clients may hold
 *   greeting.c, preamble.c      connections until their protocol is known
 *   exchange.c                  one request from its head to its answer's end
 *   guard.c, forward.c          who may pass; what is changed on the way
 *   inquiry.c, cors.c           another server says who may pass; other origins
 *   upstream1.c, upstream2.c    to backends, in HTTP/1.1 and HTTP/2
 *   tunnel.c                    WebSocket, and TLS that is passed through
 *   figures.c                   access log and metrics
 */
#ifndef INGRESS_INGRESS_H
#define INGRESS_INGRESS_H

#include "client/cache.h"
#include "link/role_env.h"

int ingress_role_run(struct role_env *env, struct err *err) MUST_CHECK;

struct ingress_feed;

/* services, slices: of all namespaces. They outlive the feed, as do env and client. */
int ingress_feed_new(struct role_env *env, struct client *client, struct cache *services,
                     struct cache *slices, struct ingress_feed **ret_feed) MUST_CHECK;
void ingress_feed_free(struct ingress_feed *f); /* accepts NULL */

#endif
