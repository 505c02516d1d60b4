/*
 * Figures about objects, made from a snapshot of the store when they are asked for. Nothing is
 * watched or kept between requests.
 *
 *   survey.h    reads many objects, a few each turn, and sends Prometheus' text format
 *   state.h     /metrics/state: the metrics of kube-state-metrics
 *   costs.h     the resource `costs` and /metrics/costs
 */
#ifndef API_FIGURES_FIGURES_H
#define API_FIGURES_FIGURES_H

#include "api/request.h"

void figures_state(struct api_request *r);
void figures_costs(struct api_request *r); /* the list, or without a resource the metrics */

#endif
