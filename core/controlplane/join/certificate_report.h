/* Keeps the annotations of kube/machine_api/node_certificates.h on a kubelet's own Node, and
 * fetches the trust bundle when the control plane asks for that. */
#ifndef JOIN_CERTIFICATE_REPORT_H
#define JOIN_CERTIFICATE_REPORT_H

#include "controlplane/join/api_client.h"
#include "kube/client/cache.h"
#include "kube/client/node_writer.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/backoff.h"

struct certificate_report { /* zeroed at first; the members are the module's */
    struct role_env *env;
    struct api_client *api;
    struct cache *self;
    struct cache_listener *listener;
    struct node_writer writer;
    struct loop_timer trust_timer;
    struct backoff trust_backoff;
    int64_t serving_until_s;
    uint64_t serving_issuer;
    char wanted[CERTIFICATE_ID_BYTES];
};

/* With each serving identity. One arrives after every change of the client's identity, too. */
void certificate_report_update(struct certificate_report *r, const struct keys_identity *serving);
/* Once the node is registered; later calls do nothing. self: the cache of its own Node. */
int certificate_report_start(struct certificate_report *r, struct role_env *env,
                             struct api_client *api, struct client *client,
                             struct cache *self) MUST_CHECK;
void certificate_report_done(struct certificate_report *r); /* before the cache is freed */

#endif
