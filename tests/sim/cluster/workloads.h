/*
 * The owner's applications:
 *
 *   default/web    a Deployment with a Service and a PodDisruptionBudget; it never changes
 *   default/db     a StatefulSet with local volumes
 *   default/cache  the same, but scaling it down deletes volumes
 *   default/vault  a StatefulSet with an encrypted volume, which only an operation creates
 *   default/orders a StatefulSet with a replicated volume (replicated.h)
 *   tools/wiki     a StatefulSet without volumes, which leaves a failed node at once
 *   shop/db        a StatefulSet with a volume, in a namespace that the oldest backup lacks
 */
#ifndef TESTS_SIM_CLUSTER_WORKLOADS_H
#define TESTS_SIM_CLUSTER_WORKLOADS_H

#include "lib/codec/json.h"

#define CLAIM_TEMPLATE "data"

enum { DB_REPLICAS = 4, WEB_REPLICAS = 3, WEB_MIN_AVAILABLE = 2 };

void workloads_create(void); /* all but shop/db, the orders and the vault */
void workloads_create_orders(void);
void workloads_create_shop(void);
const char *workloads_run_vault(void); /* creates it if need be */
void workloads_start_job(void);
const char *workloads_start_pod(void); /* one that exits by itself; a single attempt */
const char *workloads_evict(const struct json *pod);
void workloads_replace_web_pods(void);

/* Scales `cache` down, calls `meanwhile`, and scales it up again. */
void workloads_scale_cache(void (*meanwhile)(void));
const char *workloads_scale_cache_up(void);
const char *workloads_converged(void);

#endif
