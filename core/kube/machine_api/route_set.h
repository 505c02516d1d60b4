/*
 * Route sets: the compiled form of one Ingress, Gateway or route, written by the controller and
 * served by the `ingress` role. They contain private keys, so each is a Secret in one namespace,
 * the only one whose Secrets nodes may list. Nodes watch it only while the Service
 * ROUTE_SET_SERVICE names them.
 *
 * A set is JSON; all members are optional:
 *
 * - source: an ObjectReference; created: its time. The older set wins a tie.
 * - exclusive: its hosts are its namespace's alone.
 * - ports: [{port, metrics, metricsFrom: [CIDR], proxyFrom: [CIDR], trusted: [CIDR], log}], and
 *   clientConnections, which limits those of one client. A private port, to which the Service of a
 *   dedicated address forwards, also has `as`, the port that clients connect to, and `listeners`:
 *   [{host, scope}]. It serves only the scope of the most specific one, or else its own `scope`.
 *   With `tcp`, each connection goes to a route of ROUTE_STREAM as it is. With `udp` it is a
 *   UDP port, whose datagrams go to a route of ROUTE_DATAGRAM.
 * - nodes: [CIDR], which may connect to a private port directly.
 * - backendTLS: {KEY: {serverName, trust, names, certificate, key, stream}}, for verifying a
 *   backend and what to present to it. Without trust the node's CA bundle applies. names: as in
 *   tls_expect_names. stream: no ALPN is offered. With `unverified`, any certificate is accepted.
 *   KEY is a digest of the rest.
 * - loadBalancer: the status of an Ingress at a dedicated address; only for the controller.
 * - routes: a list of routes.
 * - packed: {routes, backendTLS} in the packed form of lib/codec/json_shared.h, in place of those
 *   members. `routes` then closes all of their sites, for a proxy that does not know this member.
 *
 * A route has:
 *
 * - sites: [{layer: enum route_layer, port, host}]; host "" is any, and "*.x" one label more or,
 *   with anyDepth, any number of them.
 * - scopedSites: the same, each with an optional `scope`. A proxy that knows neither scopes nor
 *   client certificates does not read this member, and so serves none of these sites.
 * - pathType: enum route_path; path, method; headers, queryParams: as HTTPRouteMatch.
 * - length: what counts as the length of `path`. The longer goes first.
 * - wholeHost: it goes before all other routes, and matches all but ACME challenges.
 * - backends: [{service: "NAMESPACE/NAME", port: its name, http2, tls, weight} or {status}].
 *   A service "HOST:PORT" is looked up in the DNS. verify: a KEY of backendTLS.
 * - choices: in place of backends, routes with a `weight` and no match. One of them serves.
 * - mirrors: backends that get a copy of `weight` out of `denominator` requests.
 * - certificate, key: PEM. Only in ROUTE_HANDSHAKE, where backends get the TLS stream otherwise.
 *   With `stream`, a route of ROUTE_STREAM gets the plain text. With `clientCA`, clients are asked
 *   for a certificate, which `clientOptional` does not require.
 * - clientAuth: of a certificate, names its clientCA; of other routes, what the connection's
 *   certificate must have had.
 * - allow, deny: [CIDR]; users: {NAME: HASH}; challenge: for WWW-Authenticate.
 * - securePort: plain requests go there if their host has a certificate, or with alwaysSecure.
 * - "inquiry": external auth {method, target, signIn, headers: [NAME], sources: {NAME: NAME}, set}.
 *   `headers` go from its response to the backend, renamed from `sources`; `set`, {NAME: VALUE}, is
 *   for its request. With host and a backend's members, unless it goes to a route of the request's
 *   own host.
 * - limits: of each client, {connections, perSecond, perMinute, burstFactor, exempt: [CIDR]}.
 * - cors: {origins: [], methods, headers, expose, maxAge, credentials, reflect}; with the last, the
 *   origin "*" is answered with the request's.
 * - answer: {status, body, location, belowVersion}; with the last it is only for proxies with a
 *   lower ROUTE_SET_VERSION, which would ignore a restriction of the route.
 * - requestRedirect, urlRewrite, requestHeaderModifier, responseHeaderModifier: as Gateway API's.
 * - target: the path for the backend, with $1 to $9 for the groups of `path`.
 * - cookie: {name, attributes}.
 * - bodyBytes, tries, retryMs, connectMs, sendMs, readMs, attemptMs, totalMs.
 * - idleMs: replaces readMs once the response has begun, and in a tunnel.
 *
 * location, signIn, `set` and external auth's target may have the variables of route_variables.h.
 */
#ifndef CLIENT_ROUTE_SET_H
#define CLIENT_ROUTE_SET_H

#define ROUTE_SET_NAMESPACE "keelson-ingress"
#define ROUTE_SET_PATH      "/api/v1/namespaces/" ROUTE_SET_NAMESPACE "/secrets"
#define ROUTE_SET_DATA      "routes" /* the Secret's key */
#define ROUTE_SET_SERVICE   "ingress"
#define INGRESS_ANNOTATION  "ingress.keelson.dev/"
/* Lists with commas. Of a Secret: the Services that its backends name. Of the Service: the nodes
 * that serve, or nothing for all. */
#define ROUTE_SET_USES      INGRESS_ANNOTATION "services"
#define ROUTE_SET_NODES     INGRESS_ANNOTATION "nodes"
#define ACME_CHALLENGE_PATH "/.well-known/acme-challenge/"

/* How the controller marks what it creates. */
#define ROUTING_COMPONENT "ingress-controller"
#define ROUTING_CLASS     "keelson"                   /* is made when an object names it */
#define ROUTING_SOURCE    INGRESS_ANNOTATION "source" /* of a set: KIND/NAMESPACE/NAME */
#define ROUTING_SET_TYPE  INGRESS_ANNOTATION "routes"
/* Of the Service that holds the address of a Gateway or IngressClass, which is to be no node's. */
#define DEDICATED_LABEL   INGRESS_ANNOTATION "dedicated-address"
#define DEDICATED_MANAGER "ingress.keelson.dev" /* of its EndpointSlices */

enum { ROUTE_SET_BYTES = 1000 * 1000, ROUTE_SET_VERSION = 2, ROUTE_SCOPE_BYTES = 48 };
enum { ROUTE_SET_SITES = 100 * 1000 };                               /* summed over its routes */
enum { ROUTE_PRIVATE_PORT_MIN = 61000, ROUTE_PRIVATE_PORTS = 4536 }; /* above the ephemeral ones */

/* These numbers are stored. */
enum route_layer { ROUTE_HTTP, ROUTE_HTTPS, ROUTE_HANDSHAKE, ROUTE_STREAM, ROUTE_DATAGRAM };
enum route_path {
    ROUTE_PREFIX, /* by whole segments */
    ROUTE_EXACT,
    ROUTE_BEGINNING, /* by bytes */
    ROUTE_REGEX,
    ROUTE_DEFAULT, /* when no other route of any site matches */
};

#endif
