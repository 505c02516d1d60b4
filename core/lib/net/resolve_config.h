/* What a name lookup needs to know, and the two files that say it: resolv.conf(5) and hosts(5). */
#ifndef WIRE_RESOLVE_CONFIG_H
#define WIRE_RESOLVE_CONFIG_H

#include "lib/base/buf.h"
#include "lib/port/net.h"

enum {
    RESOLVE_RESOLVERS = 4,
    RESOLVE_SEARCH_BYTES = 2048,
    RESOLVE_OPTIONS_BYTES = 256,
    RESOLVE_HOSTS_BYTES = 32 * 1024 * 1024,
};

struct resolve_config {
    struct net_addr resolvers[RESOLVE_RESOLVERS]; /* port 0 means 53 */
    size_t resolver_count;
    char search[RESOLVE_SEARCH_BYTES];   /* domains, separated by blanks */
    char options[RESOLVE_OPTIONS_BYTES]; /* all of them, likewise */
    bool truncated;                      /* a domain or an option did not fit */
    unsigned ndots;    /* a name with fewer dots is tried in the search domains first */
    unsigned attempts; /* rounds through the resolvers */
    int timeout_ms;    /* of one query */
    bool use_tcp;
    struct buf hosts; /* the text of /etc/hosts */
};

void resolve_config_init(struct resolve_config *c); /* with the defaults of resolv.conf(5) */
void resolve_config_done(struct resolve_config *c);

/* The index of the interface in "fe80::1%eth0", or 0. */
typedef uint32_t resolve_scope_fn(const void *ctx, const struct net_addr *server, struct str link);

/* Applies the text of resolv.conf: nameserver, search, domain, and the options ndots, timeout,
 * attempts and use-vc. Like libc, it skips other lines and surplus servers. find_scope may be NULL.
 */
void resolve_config_parse(struct resolve_config *c, struct str text, resolve_scope_fn *find_scope,
                          const void *ctx);
bool resolve_config_is_stub(const struct resolve_config *c); /* that of systemd-resolved */

/* Takes lines from *rest, the text of a hosts file, up to the next one that lists `name`. */
bool resolve_hosts_next(struct str *rest, struct str name, struct net_addr *ret_addr);

/* The nth name to query for `name`, from 0, in search order and without a trailing dot. It may be
 * too long for DNS; then it is returned as "". False: there are no more. */
bool resolve_config_candidate(const struct resolve_config *c, struct str name, unsigned n,
                              char *ret_name, size_t size);

#endif
