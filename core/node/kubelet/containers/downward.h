/* The downward API: fields of the pod and resources of its containers as text. */
#ifndef NODE_CONTAINERS_DOWNWARD_H
#define NODE_CONTAINERS_DOWNWARD_H

#include "lib/codec/json_index.h"
#include "node/kubelet/types.h"

struct downward { /* for many references to one pod */
    struct step *step;
    struct json_index labels, annotations;
    struct map containers; /* by name; filled when it is first needed */
};

struct downward downward_of(struct step *s);
void downward_done(struct downward *d);

/* path "metadata.name", "metadata.labels['x']", "metadata.labels", "status.podIP" ... The text is in
 * the arena. -E_INVALID: not a field that is offered. */
int downward_field(struct downward *d, const char *path, struct str *ret_text, struct err *err) MUST_CHECK;
/* A resourceFieldRef; own: used when it names no container, may be NULL. */
int downward_resource(struct downward *d, const struct json *ref, const struct json *own,
                      struct str *ret_text, struct err *err) MUST_CHECK;

#endif
