/* What a pod's variables and files refer to. Each ConfigMap and Secret is decoded once. */
#ifndef NODE_CONTAINERS_REFERENCES_H
#define NODE_CONTAINERS_REFERENCES_H

#include "node/kubelet/containers/downward.h"
#include "node/kubelet/volumes/sources.h"

struct source_data { /* in the step's arena */
    struct json_index data, binary_data;
};

struct references {
    struct step *step;
    struct downward pod;
    struct map config_maps, secrets; /* name -> struct source_data */
};

struct references references_of(struct step *s);
void references_done(struct references *r);
/* Of a ConfigMap or Secret; the errors of sources_read. */
int references_read(struct references *r, enum source_kind kind, const char *name,
                    struct source_data **ret_data, struct err *err) MUST_CHECK;
/* Asks for the objects of the pod's variables and pull secrets, so that they are there when the
 * containers are made. */
void references_prefetch(struct step *s);
/* sources_refresh for the objects of its variables, of the volumes that it mounts, and the pull
 * secrets. */
void references_refresh(struct container *c);

#endif
