/*
 * The checks of `keelson health`, for the web console: GET /health-report[?namespace=NAME]
 *
 *   {"problems": [FINDING], "notes": [FINDING], "omitted": COUNT, "forbidden": [RESOURCE]}
 *
 * kube/health/report.h describes a finding. Any authenticated user may request it, because it
 * covers only what that user may list. It reads this member's replica, in steps. With the parameter
 * HEALTH_ONLY_PROBLEMS it skips the workloads, which cause only notes, and omits less. With
 * HEALTH_WORKLOADS too, it omits as little but has them.
 *
 * HEALTH_METRICS_PATH counts the same problems by reason and kind. It names no object, and covers
 * the whole cluster for whoever may get that path.
 */
#ifndef API_ABOUT_HEALTH_REPORT_H
#define API_ABOUT_HEALTH_REPORT_H

#define HEALTH_METRICS_PATH  "/metrics/health"
#define HEALTH_ONLY_PROBLEMS "onlyProblems"
#define HEALTH_WORKLOADS     "workloads"
#define HEALTH_NO_QUORUM     "No quorum" /* a reason */

struct api;
struct api_request;
struct health_report;

void health_report_serve(struct api_request *r); /* both paths */
/* Adds a problem if this member knows no leader. */
void health_report_check_quorum(struct api *api, struct health_report *report);

#endif
