/* Endpoints that describe the API server's process. They negotiate their own media types. */
#ifndef API_ABOUT_COMPONENT_H
#define API_ABOUT_COMPONENT_H

#include "controlplane/api/request.h"

/* /statusz, /flagz or /metrics/slis */
bool component_requested(const struct api_request *r);
void component_serve(struct api_request *r);

/* health.c: runs all health checks, and appends /metrics/slis. */
void health_write_slis(struct api *api, struct buf *out);

#endif
