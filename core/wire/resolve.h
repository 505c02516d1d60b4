/*
 * All addresses of a host name, IPv4 first, asked of resolvers by UDP: both kinds at once, each resolver in
 * turn until one knows. Nothing is remembered: whoever asks again hears what is so now.
 */
#ifndef WIRE_RESOLVE_H
#define WIRE_RESOLVE_H

#include "base/buf.h"
#include "loop/loop.h"
#include "port/net.h"

enum { RESOLVE_ADDRS = 16, RESOLVE_RESOLVERS = 4 };

struct resolve;
struct resolve_config;

/* Where a lookup gets the machine's current configuration. */
struct resolve_source {
    int (*load)(void *ctx, struct resolve_config *config, struct err *err);
    void *ctx;
};

struct resolve_options {
    struct loop *loop;
    struct net net;
    struct net_addr resolvers[RESOLVE_RESOLVERS]; /* port 0 means 53 */
    size_t resolver_count;
    /* Once, from the loop, unless cancelled. -E_NOT_FOUND: there is no such name, or it has no address;
     * -E_TIMEOUT: nobody answered; -E_UNAVAILABLE: nobody could say. */
    void (*done)(void *ctx, int rc, const struct net_addr *addrs, size_t count);
    void *ctx;
};

/* host: a name, or an address, which is its own answer. port: of the addresses. */
int resolve_start(const struct resolve_options *o, const char *host, uint16_t port, struct resolve **ret_resolve) MUST_CHECK;
void resolve_cancel(struct resolve *r); /* accepts NULL */

#endif
