/*
 * Finds peers to pull layers from: nodes that list an image of the repository in their status.
 * Each is asked for a signed path (layer_server.h); the `pull` process gets those, never this
 * node's key.
 */
#ifndef NODE_IMAGES_LAYER_PEERS_H
#define NODE_IMAGES_LAYER_PEERS_H

#include "node/kubelet/types.h"

struct layer_peers;

/* wake is deferred when all that were asked have answered, or their time is over. */
int layer_peers_new(struct node *n, struct loop_task *wake,
                    struct layer_peers **ret_layer_peers) MUST_CHECK;
void layer_peers_free(struct layer_peers *all); /* accepts NULL */
/* runtime_pull.neighbors_json, not older than since_ms and valid until the next call; empty in a
 * cluster of one node. False: they are being asked. */
bool layer_peers_find(struct layer_peers *all, const char *repository, int64_t since_ms,
                      struct str *ret_json);

#endif
