/* What the API server counts, under upstream's names (k8s.io/apiserver/pkg/endpoints/metrics), and
 * /metrics. */
#ifndef API_METRICS_H
#define API_METRICS_H

#include "controlplane/api/request.h"
#include "lib/base/metrics.h"

struct api_metrics;
struct health_slis;

int api_metrics_new(struct api *api) MUST_CHECK; /* api->metrics */
void api_metrics_free(struct api *api);
/* For other parts' own. */
struct metrics *api_metrics_registry(struct api *api);
struct health_slis *api_metrics_slis(struct api *api);

/* When this server started, by the clock as it is now: it may have been set since. */
int64_t api_metrics_started_us(struct api *api);

/* The request ended. */
void api_metrics_request(struct api_request *r);
/* It has waited for a seat of flow control or for an admission webhook. */
void api_metrics_waited(struct api_request *r, int64_t duration_us);
/* It has timed out, or flow control refuses it. */
void api_metrics_terminated(struct api_request *r, int status);
/* What came of an admission webhook. rejected: what it said is why the write was refused; code: of
 * the refusal; error_type: "no_error" or "calling_webhook_error". */
struct api_metrics_hook {
    const char *name, *operation, *error_type;
    bool mutating, rejected;
    int code;
    int64_t began_us;
};
void api_metrics_webhook(struct api *api, const struct api_metrics_hook *h);
/* An APIService that was available has failed its check. */
void api_metrics_apiservice_failed(struct api *api, const char *name, const char *reason);
void api_metrics_authentication(struct api *api, bool good);
void api_metrics_authorization(struct api *api, bool allowed);

void metrics_handle(struct api_request *r);

#endif
