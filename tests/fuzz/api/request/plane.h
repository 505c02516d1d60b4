/* A bootstrapped control plane in a simulation: store, API server, controllers and scheduler. */
#ifndef TESTS_FUZZ_API_REQUEST_PLANE_H
#define TESTS_FUZZ_API_REQUEST_PLANE_H

#include "controlplane/api/local.h"
#include "tests/fuzz/simulation.h"

struct plane {
    struct simulation sim;
    struct sim_disk *disk;
    struct store *store;
    struct store_watch *changes;
    struct crypto_key *key;
    struct api *api;
    struct client manager, scheduler;
    struct cache_set *caches;
    struct ctl *ctl;
    struct sched *sched;
};

void plane_init(struct plane *p);
void plane_done(struct plane *p);
/* Runs until it is idle, and asserts that it does not spin without writing. False: it was stopped
 * after many writes, as for a workload with a million replicas. */
bool plane_settle(struct plane *p);

#endif
