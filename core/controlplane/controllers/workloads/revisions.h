/*
 * The history of a workload's template: a ControllerRevision for each, as `kubectl rollout history`
 * and `undo` read them (data: a patch that replaces spec.template). A template that comes back takes
 * its old revision along, with a new number.
 */
#ifndef CTL_WORKLOADS_REVISIONS_H
#define CTL_WORKLOADS_REVISIONS_H

#include "controlplane/controllers/workloads/pods.h"

struct revisions {
    struct ctl_list all;     /* oldest first; their trees lack `data` */
    struct ctl_item *latest; /* that of today's template; NULL: it is being made, the key comes back */
};

/* The cache of them, with its indexes. */
int revisions_open(struct workload *w, struct cache **ret_cache) MUST_CHECK;
/* hash_label: under which each revision carries its name's last part. */
int revisions_settle(const struct workload *w, struct cache *cache, struct plan *p, struct json *owner,
                     const char *hash_label, struct revisions *ret_revisions) MUST_CHECK;
const struct json *revision_template(struct arena *a, const struct ctl_item *revision);
/* Deletes the oldest beyond spec.revisionHistoryLimit, of those not in use. used_count: those in use
 * count towards the limit. */
void revisions_trim(struct cache *cache, struct plan *p, const struct json *owner, const struct revisions *r,
                    bool used_count, bool (*used)(void *ctx, const struct ctl_item *revision), void *ctx);

#endif
