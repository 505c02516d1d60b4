/*
 * Request handlers for metrics about API objects, computed from a store snapshot on each request.
 * Nothing is watched or kept between requests.
 *
 *   object_scan.h  reads many objects incrementally and writes the Prometheus text format
 *   state.h        /metrics/state: the metrics of kube-state-metrics
 *   costs.h        the `costs` resource and /metrics/costs
 */
#ifndef API_METRICS_HANDLERS_H
#define API_METRICS_HANDLERS_H

#include "controlplane/api/request.h"

void serve_state_metrics(struct api_request *r);
void serve_costs(struct api_request *r); /* the list, or without a resource the metrics */

#endif
