/*
 * Limits on one client address: its connections to a port, and its concurrent requests and request
 * rate at the routes of one object. Rates follow nginx's limit_req with nodelay: a client may be
 * rate x burst_factor requests ahead of its rate.
 *
 * Memory is bounded. Beyond CLIENT_LIMITS_ENTRIES the least recently seen client is forgotten,
 * unless it has a request or a connection. An entry that limits nothing any more is freed within a
 * minute, and an empty table has no timer.
 */
#ifndef INGRESS_CLIENT_LIMITS_H
#define INGRESS_CLIENT_LIMITS_H

#include "lib/net/conn.h"
#include "node/ingress/routes.h"

enum { CLIENT_LIMITS_ENTRIES = 128 * 1024 };

struct client_usage;

struct client_limits {
    struct loop *loop;
    struct map usages;
    struct list by_age; /* the least recently seen first */
    struct loop_timer sweep;
};

void client_limits_init(struct client_limits *l, struct loop *loop);
void client_limits_done(struct client_limits *l); /* after all requests and connections */
/* For a route that has limits. *ret_usage is to be released when the request ends; it is NULL for
 * an exempt client. -E_LIMIT, -E_NOMEM. */
int client_limits_admit_request(struct client_limits *l, const struct route *r,
                                const struct net_addr *client,
                                struct client_usage **ret_usage) MUST_CHECK;
void client_limits_release(struct client_usage *u); /* accepts NULL */
/* The group that the new connection must join at once. NULL: it is refused. */
struct conn_group *client_limits_admit_connection(struct client_limits *l, uint16_t port,
                                                  const struct net_addr *client, int64_t max);

#endif
