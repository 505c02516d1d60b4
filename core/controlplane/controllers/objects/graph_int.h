/* What the files of the graph share. See graph.h. */
#ifndef CTL_OBJECTS_GRAPH_INT_H
#define CTL_OBJECTS_GRAPH_INT_H

#include "controlplane/controllers/objects/graph.h"

enum { GRAPH_PATIENCE_MS = 30 * 1000 }; /* with an aggregated API server, as upstream's collector */

/* Adds or replaces a resource, unless one of an earlier origin has its name. Texts are copied. */
int graph_put(struct graph *g, const struct graph_type *type) MUST_CHECK;
void graph_remove(struct graph_resource *r, bool deleted);

int graph_custom_start(struct graph *g) MUST_CHECK;
int graph_aggregated_start(struct graph *g) MUST_CHECK;
void graph_aggregated_stop(struct graph *g);

#endif
