/* Keeps NODE_BEHIND_NAT on the node's Node. After a start, it stays as it is until that is known.
 */
#ifndef JOIN_NAT_REPORT_H
#define JOIN_NAT_REPORT_H

#include "controlplane/join/api_client.h"
#include "kube/client/cache.h"
#include "kube/client/node_writer.h"

struct nat_report { /* zero it; the members are the module's */
    struct api_client *api;
    struct cache *self;
    const char *node_name;
    struct cache_listener *listener;
    struct node_writer writer;
    bool known;
};

/* The arguments outlive it. A second call has no effect. -E_NOMEM. */
int nat_report_start(struct nat_report *r, struct api_client *api, struct client *client,
                     struct cache *self, const char *node_name) MUST_CHECK;
void nat_report_done(struct nat_report *r); /* accepts one that has not started */

#endif
