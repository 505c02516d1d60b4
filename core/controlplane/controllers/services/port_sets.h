/* The ports of one version of a Service as its pods serve them. Pods that resolve the named target
 * ports alike share one set, so a pod's cost does not depend on the number of the Service's ports.
 */
#ifndef CTL_SERVICES_PORT_SETS_H
#define CTL_SERVICES_PORT_SETS_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct port_set {
    char *text; /* EndpointSlice.ports as JSON; a named port that the pods lack is left out */
    uint32_t count, refs;
    struct port_sets *owner;
    char key[];
};

struct port_sets { /* all-zero is empty */
    bool targets_known;
    struct map targets; /* protocols and names of the Service's named target ports */
    struct map by_key;
};

/* With a reference. Equal sets are the same pointer. NULL: out of memory. */
struct port_set *port_set_get(struct port_sets *all, struct arena *a, const struct json *service,
                              const struct json *pod) MUST_CHECK;
void port_set_unref(struct port_set *set);  /* accepts NULL */
void port_sets_done(struct port_sets *all); /* also frees the sets that have references */

#endif
