/* Describes a failing path: its name, the likely cause and the remedy. */
#ifndef NODE_NETWORK_PATH_MESSAGE_H
#define NODE_NETWORK_PATH_MESSAGE_H

#include "node/network/path_targets.h"
#include "node/network/path_verdict.h"

const char *path_message_reason(const struct path_target *t);
/* These append to `out`. "cluster DNS at 10.96.0.10:53" */
void path_message_name(struct buf *out, const struct path_target *t);
void path_message_cause(struct buf *out, const struct node *n, const struct path_target *t,
                        enum path_result failure);
/* The cause if the host routes its pods' addresses to `link` instead of the bridge. */
void path_message_wrong_link(struct buf *out, const struct node *n, const struct path_target *t,
                             const char *link);

#endif
