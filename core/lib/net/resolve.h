/*
 * All addresses of a host name, IPv4 first: from the hosts file, else from DNS, with search domains
 * and CNAMEs. A and AAAA are queried at once, from each resolver in turn, over UDP and, if a
 * response is truncated, over TCP. Nothing is cached, so every lookup sees the current state.
 */
#ifndef WIRE_RESOLVE_H
#define WIRE_RESOLVE_H

#include "lib/loop/loop.h"
#include "lib/net/resolve_config.h"

enum { RESOLVE_ADDRS = 16, RESOLVE_MAX_ADDRS = 128 };

struct resolve;

/* Where a lookup gets the machine's current configuration. `config` is initialized. */
struct resolve_source {
    int (*load)(void *ctx, struct resolve_config *config, struct err *err);
    void *ctx;
};

struct resolve_options {
    struct loop *loop;
    struct net net;
    struct resolve_source source;
    /* Without a source: only these, with no hosts file or search domain. Port 0 means 53. */
    struct net_addr resolvers[RESOLVE_RESOLVERS];
    size_t resolver_count;
    size_t max_addrs; /* up to RESOLVE_MAX_ADDRS, shared by the families; 0: RESOLVE_ADDRS */
    /* Once, from the loop, unless canceled. -E_NOT_FOUND: no such name, or it has no address;
     * -E_TIMEOUT: no resolver responded; -E_UNAVAILABLE: none is configured, or they failed. */
    void (*done)(void *ctx, int rc, const struct net_addr *addrs, size_t count);
    void *ctx;
    struct err *err; /* receives the reason before `done` reports a failure; may be NULL */
};

/* host: a name or an IP address. port: for the addresses. -E_INVALID: the name is too long. */
int resolve_start(const struct resolve_options *o, const char *host, uint16_t port,
                  struct resolve **ret_resolve) MUST_CHECK;
void resolve_cancel(struct resolve *r); /* accepts NULL */

#endif
