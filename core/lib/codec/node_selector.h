/* Selectors of nodes, as pods and volumes have them: terms of which one must hold. */
#ifndef CODEC_NODE_SELECTOR_H
#define CODEC_NODE_SELECTOR_H

#include "lib/codec/json_index.h"

/* One v1.NodeSelectorTerm. labels: an index of the node's. A term that says nothing matches nothing. */
bool node_selector_term(const struct json *term, const char *node_name, struct json_index *labels);
/* A v1.NodeSelector. labels of the node, or NULL. */
bool node_selector_matches(const struct json *selector, const char *node_name, const struct json *labels);

#endif
