/*
 * Nodes that list an image of a repository in their status, each asked for a pass to its layers
 * (lending.h). The role `pull` gets the passes, and never this node's key.
 */
#ifndef NODE_IMAGES_NEIGHBORS_H
#define NODE_IMAGES_NEIGHBORS_H

#include "node/types.h"

struct neighbors;

/* wake is deferred when all that were asked have answered, or their time is over. */
int neighbors_new(struct node *n, struct loop_task *wake,
                  struct neighbors **ret_neighbors) MUST_CHECK;
void neighbors_free(struct neighbors *all); /* accepts NULL */
/* runtime_pull.neighbors_json, not older than since_ms and valid until the next call; empty in a
 * cluster of one node. False: they are being asked. */
bool neighbors_find(struct neighbors *all, const char *repository, int64_t since_ms,
                    struct str *ret_json);

#endif
