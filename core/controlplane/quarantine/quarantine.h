/*
 * Keeps controllers and the scheduler from repeating a crash, and reports it to `keelson health`.
 *
 * This member's records (crash_handler.h) apply at once, without a quorum. They then move to the
 * ConfigMap kube-system/keelson-crashes, which all members follow. It is written straight to the
 * store, so that no admission policy can refuse it. Deleting it lifts every rule (crash_rules.h).
 */
#ifndef CRASH_QUARANTINE_H
#define CRASH_QUARANTINE_H

#include "controlplane/api/api.h"
#include "controlplane/store/store.h"

struct quarantine;

struct quarantine_options { /* all of it outlives the quarantine */
    struct loop *loop;
    struct api *api;
    struct store *store;
    int dir_fd; /* of the store */
    /* The rules have changed. Controllers and schedulers may have missed events, and must be
     * freed in this call. */
    void (*restart)(void *ctx);
    void *ctx;
};

/* Before any controller starts. */
int quarantine_new(const struct quarantine_options *o, struct quarantine **ret_quarantine,
                   struct err *err) MUST_CHECK;
void quarantine_free(struct quarantine *q); /* accepts NULL */

#endif
