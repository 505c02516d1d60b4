/*
 * How many nodes of each zone are ready, and how fast pods may be driven from those that are not. Where
 * most are silent at once it is rather the network or this control plane that is at fault: then
 * eviction slows down or stops, so that a fault of ours does not empty the cluster. Source: upstream's
 * node lifecycle controller ("Rate limits on eviction").
 */
#ifndef CTL_NODE_ZONES_H
#define CTL_NODE_ZONES_H

#include "lib/base/err.h"
#include "lib/base/str.h"

struct node_zones;

int node_zones_new(struct node_zones **ret_zones) MUST_CHECK;
void node_zones_free(struct node_zones *z);
/* An excluded node is evicted at its zone's pace, but has no say in it. */
enum node_zones_health { NODE_ZONES_SILENT, NODE_ZONES_READY, NODE_ZONES_EXCLUDED };
/* zone: any text; nodes without one share "". -E_NOMEM: the node counts as before. */
int node_zones_set(struct node_zones *z, const char *node, const char *zone, enum node_zones_health health) MUST_CHECK;
void node_zones_remove(struct node_zones *z, const char *node);
/* There are nodes, and none of them is ready: nobody is evicted. */
bool node_zones_all_silent(const struct node_zones *z);
/* Whether this node's pods may be evicted now; true uses up the turn of its zone. Otherwise
 * *ret_wait_ms is when to ask again. */
bool node_zones_turn(struct node_zones *z, const char *node, int64_t now_ms, int64_t *ret_wait_ms);

#endif
