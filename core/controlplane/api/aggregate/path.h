/*
 * The target of a request for an aggregated API server, as upstream's RequestInfo reads it and its
 * aggregator passes it on. Unlike url_parse, this decodes the path before it splits it, and accepts
 * empty segments and any subresource after the prefixes `watch` and `proxy`.
 */
#ifndef API_AGGREGATE_PATH_H
#define API_AGGREGATE_PATH_H

#include "controlplane/api/request.h"

/* False: the decoded path is not /apis/GROUP/VERSION or below it. */
bool aggregate_path_group(struct str path, struct str *ret_group, struct str *ret_version);
/* The target must outlive the result. -E_NOT_FOUND: aggregate_path_group is false for it.
 * -E_BAD_REQUEST: a NUL, an invalid escape, a prefix without a resource, or a dot segment that the
 * server could resolve to what was not authorized. -E_LIMIT, -E_NOMEM. */
int aggregate_path_parse(struct arena *a, const char *method, struct str target, struct url *ret,
                         struct err *err) MUST_CHECK;
/* What the server gets: the path and the query that were authorized, encoded again as Go does.
 * NULL: the arena has failed. */
const char *aggregate_path_target(struct arena *a, const struct url *u);
/* Whether such a request has no deadline, and holds no seat of flow control while it lasts. */
bool aggregate_path_is_long_running(const struct url *u);

#endif
