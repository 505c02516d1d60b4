/*
 * Peer layer server: serves image layers to other nodes, on port 10250.
 *
 *   GET /layers/pass/REPOSITORY
 *       with a node's certificate; returns a signed path, "layers/MAC/UNTIL/REPOSITORY"
 *   GET /layers/MAC/UNTIL/REPOSITORY/DIFF-ID
 *       the layer, if an image from that repository has it
 *
 * The other node has read the manifest from that same repository with its pod's credentials. So a
 * pod gets nothing here that the registry would refuse it, even if it knows a digest.
 */
#ifndef NODE_IMAGES_LAYER_SERVER_H
#define NODE_IMAGES_LAYER_SERVER_H

#include "lib/net/http/http_server.h"
#include "node/kubelet/types.h"

#define LAYER_SERVER      "/layers/"
#define LAYER_SERVER_PASS LAYER_SERVER "pass/"

int layer_server_new(struct node *n, struct layer_server **ret_layer_server) MUST_CHECK;
void layer_server_free(struct layer_server *all); /* accepts NULL */
/* Answers a GET whose target begins with LAYER_SERVER. r is gone after. */
void layer_server_respond(struct layer_server *all, struct http_request *r, struct str target);

#endif
