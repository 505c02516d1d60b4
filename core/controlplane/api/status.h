/* Answers that are a Status: errors, worded as upstream's, and successes without an object. */
#ifndef API_STATUS_H
#define API_STATUS_H

#include "controlplane/api/request.h"

/* Each answers the request with a Status, ends it, and returns -E_*. */
int fail_status(struct api_request *r, int http, const char *reason, struct json *details,
                const char *fmt, ...) PRINTF_LIKE(5, 6);
/* By the error table. With Retry-After for those codes that mean "nothing was done, try again". */
int fail_code(struct api_request *r, int rc, const char *message);
/* 503 for what is not there behind this server: trying again at once would not help. */
int fail_elsewhere(struct api_request *r, const char *message);
int fail_store(struct api_request *r, int rc); /* what the store refused, and what can be done about it */
int fail_not_found(struct api_request *r, const struct schema_resource *res, struct str name);
int fail_exists(struct api_request *r, const struct schema_resource *res, struct str name);
int fail_conflict(struct api_request *r, const struct schema_resource *res, struct str name,
                  const char *why);
int fail_modified(struct api_request *r, const struct schema_resource *res, struct str name);
int fail_forbidden(struct api_request *r, const struct schema_resource *res, struct str name,
                   const char *why);
int fail_bad_request(struct api_request *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
int fail_method(struct api_request *r);
int fail_no_route(struct api_request *r);
int fail_memory(struct api_request *r);
/* {"kind":"Status","status":"Success"} with details of what was deleted. */
void reply_success(struct api_request *r, const struct schema_resource *res, struct str name,
                   const char *uid);
/* "pods", "deployments.apps" */
const char *status_qualified(struct arena *a, const struct schema_resource *res);
/* A Status object as watch ERROR events and list answers carry it. */
struct json *status_object(struct arena *a, int http, const char *reason, const char *message);

#endif
