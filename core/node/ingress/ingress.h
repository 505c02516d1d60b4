/*
 * The ingress proxy (role `ingress`): forwards external HTTP and TLS traffic to the pods of
 * Services. It has no API credentials. The `node` role sends it route sets and endpoints, and the
 * supervisor binds its ports.
 *
 *   feed.c                      runs in `node`: starts the proxy and sends its configuration
 *   ingress.c                   startup, shutdown, and the receiving end of the feed
 *   feed_text.c, held_ports.c   long messages; what it tells and learns of the ports' holders
 *   route_set.c, route_table.c  routes; target.c: host and path normalization
 *   endpoints.c                 load balancing; external_name.c: backends with DNS names
 *   listener.c                  ports; buffer_limit.c: memory limit for clients
 *   pools.c, hash_budget.c      what the namespaces of routes share
 *   isolation.c                 dedicated addresses, listener isolation, client certificates
 *   protocol_detection.c        new connections; preread.c: PROXY protocol and SNI
 *   exchange.c                  one request and its response; mirror.c: its copies
 *   access_control.c            CIDR rules, basic auth; external_auth.c: auth subrequests
 *   forward.c, cors.c           header and URL rewriting; CORS
 *   upstream_http1.c, _http2.c  connections to backends; backend_tls.c: their TLS settings
 *   tunnel.c                    upgrades, TLSRoutes and TCPRoutes; udp_flows.c: UDPRoutes
 *   telemetry.c                 access log and metrics
 */
#ifndef INGRESS_INGRESS_H
#define INGRESS_INGRESS_H

#include "kube/client/cache.h"
#include "lib/ipc/role_env.h"

int ingress_role_run(struct role_env *env, struct err *err) MUST_CHECK;

struct ingress_feed;
struct silent_nodes;

/* ports: all that the proxy wants, as in FEED_PORTS; NULL if it does not run. */
typedef void ingress_ports_fn(void *ctx, const struct json *ports);

/* services, slices: of all namespaces. They outlive the feed, as do env, client and silent. */
int ingress_feed_new(struct role_env *env, struct client *client, struct cache *services,
                     struct cache *slices, const struct silent_nodes *silent,
                     ingress_ports_fn *ports, void *ctx, struct ingress_feed **ret_feed) MUST_CHECK;
void ingress_feed_free(struct ingress_feed *f); /* accepts NULL */
void ingress_feed_silent_changed(struct ingress_feed *f);
/* The text of FEED_HOLDERS; copied. -E_NOMEM. */
int ingress_feed_set_holders(struct ingress_feed *f, struct str text) MUST_CHECK;

#endif
