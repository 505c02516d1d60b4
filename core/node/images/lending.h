/*
 * Layers for other nodes, on port 10250:
 *
 *   GET /layers/pass/REPOSITORY               with a node's certificate:
 * "layers/MAC/UNTIL/REPOSITORY" GET /layers/MAC/UNTIL/REPOSITORY/DIFF-ID  the layer, if an image
 * from that repository has it
 *
 * The other node has read the manifest from that same repository with its pod's credentials. So a
 * pod gets nothing here that the registry would refuse it, even if it knows a digest.
 */
#ifndef NODE_IMAGES_LENDING_H
#define NODE_IMAGES_LENDING_H

#include "node/types.h"
#include "wire/http/http_server.h"

#define LENDING      "/layers/"
#define LENDING_PASS LENDING "pass/"

int lending_new(struct node *n, struct lending **ret_lending) MUST_CHECK;
void lending_free(struct lending *all); /* accepts NULL */
/* Answers a GET whose target begins with LENDING. r is gone after. */
void lending_answer(struct lending *all, struct http_request *r, struct str target);

#endif
