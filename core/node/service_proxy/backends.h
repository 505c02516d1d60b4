/* Chooses the backends of a Service's ports. A slice's endpoints are read once for all of its
 * ports, and a port's backends once for all of its addresses. */
#ifndef PROXY_BACKENDS_H
#define PROXY_BACKENDS_H

#include "lib/base/map.h"
#include "node/service_proxy/table.h"

struct backends { /* in the table's arena; sorted and distinct */
    struct net_addr *at;
    size_t count;
};

struct backend_index { /* set `in`, and zero the rest */
    const struct table_input *in;
    struct map ports; /* by protocol and name */
    size_t copied;    /* backends, with those that several slices repeat */
};

/* The slice must outlive the index. -E_NOMEM. */
int backend_index_add(struct backend_index *x, const struct json *slice) MUST_CHECK;
void backend_index_done(struct backend_index *x);
/* port: an entry of the Service's spec.ports. local: only endpoints on this node. -E_LIMIT: the
 * Service has more than a table holds. -E_NOMEM. */
int backends_of_port(struct backend_index *x, const struct json *port, uint8_t family, bool local,
                     struct backends *ret_backends) MUST_CHECK;

#endif
