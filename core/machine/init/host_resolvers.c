/* See host_resolvers.h. */
#include "machine/init/host_resolvers.h"

#include "kernel-glue/netlink/links.h"
#include "lib/base/mem.h"
#include "lib/net/resolve_config.h"
#include "lib/port/file.h"

enum { FIRST_BYTES = 4096, GROWTH = 16 };

static uint32_t find_scope(const void *ctx, const struct net_addr *server, struct str link)
{
    char name[CONFIG_INTERFACE];
    (void)ctx;
    (void)server;
    return str_copy(name, sizeof name, link) ? (uint32_t)link_index(name) : 0;
}

/* Like libc, it takes a file that cannot be read as empty. */
static void read_config(const char *path, struct resolve_config *ret_config)
{
    int rc = -E_TOO_LARGE;
    resolve_config_init(ret_config);
    for (size_t size = FIRST_BYTES, n; rc == -E_TOO_LARGE && size <= RESOLVE_HOSTS_BYTES;
         size *= GROWTH) {
        CLEANUP_FREE char *text = mem_alloc(size);
        if ((rc = text ? file_read(FILE_HERE, path, text, size, &n, NULL) : -E_NOMEM) == 0)
            resolve_config_parse(ret_config, str_make(text, n), find_scope, NULL);
    }
}

static void take(struct machine_net *n, const struct resolve_config *c)
{
    _Static_assert(sizeof n->resolvers == sizeof c->resolvers &&
                       sizeof n->search == sizeof c->search,
                   "copied as a whole");
    memcpy(n->resolvers, c->resolvers, sizeof n->resolvers);
    memcpy(n->search, c->search, sizeof n->search);
    n->resolver_count = c->resolver_count;
}

/* Pods cannot reach the stub. While it has no upstream server, it stays. */
void host_resolvers_read(struct machine_net *n)
{
    struct resolve_config c;
    read_config("/etc/resolv.conf", &c);
    take(n, &c);
    if (resolve_config_is_stub(&c)) {
        resolve_config_done(&c);
        read_config("/run/systemd/resolve/resolv.conf", &c);
        if (c.resolver_count)
            take(n, &c);
    }
    resolve_config_done(&c);
}
