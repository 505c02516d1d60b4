/* Describes a failing path: its name, the likely cause and the remedy. */
#ifndef NODE_NETWORK_PATH_MESSAGE_H
#define NODE_NETWORK_PATH_MESSAGE_H

#include "lib/port/check_socket.h"
#include "node/kubelet/network/path_targets.h"
#include "node/kubelet/network/path_verdict.h"

const char *path_message_reason(const struct path_target *t);
const char *path_message_source(const struct path_target *t); /* "pods" */
/* These append to `out`. "cluster DNS at 10.96.0.10:53" */
void path_message_name(struct buf *out, const struct path_target *t);
void path_message_cause(struct buf *out, const struct node *n, const struct path_target *t,
                        enum path_result failure, const struct check_hints hints[2]);
/* The cause if the host routes pods' addresses to `link`. overlap: its subnet, or family 0. */
void path_message_wrong_link(struct buf *out, const struct node *n, const struct path_target *t,
                             const char *link, const struct net_prefix *overlap);

#endif
