/*
 * Keeps the findings about the host's features (lib/port/host_feature.h) up to date, and logs
 * changes.
 *
 * All are tried at start. After that, the cheap probes are repeated every ten seconds. Those that
 * need a child process are repeated, with a back-off, only while their feature is missing.
 */
#ifndef DRIVERS_RUNTIME_HOST_CHECK_H
#define DRIVERS_RUNTIME_HOST_CHECK_H

#include "drivers/runtime/host_probes.h"
#include "drivers/runtime/worker.h"

struct host_check_options {
    struct workers *workers; /* ended before host_check_free */
    struct host_probe_target target;
    uint64_t features;
    void (*changed)(void *ctx); /* the findings, or whether they are pending */
    void *ctx;
};

struct host_check;

int host_check_new(const struct host_check_options *o, struct host_check **ret_check) MUST_CHECK;
/* These accept NULL, which has no findings. */
void host_check_free(struct host_check *c);
/* For a feature whose probe loads a module that few nodes need: it is tried from now on. */
void host_check_add(struct host_check *c, enum host_feature_id id);
/* True until the first findings are complete, but for two seconds at most. */
bool host_check_is_pending(const struct host_check *c);
const char *host_check_findings(const struct host_check *c);

#endif
