/*
 * The checks of `keelson health`, for the web console: GET /health-report[?namespace=NAME]
 *
 *   {"problems": [FINDING], "notes": [FINDING], "omitted": COUNT, "forbidden": [RESOURCE]}
 *
 * health/report.h describes a finding. Any authenticated user may request it, because it covers
 * only what that user may list. It reads this member's replica, in steps.
 */
#ifndef API_ABOUT_HEALTH_REPORT_H
#define API_ABOUT_HEALTH_REPORT_H

struct api_request;

void health_report_serve(struct api_request *r);

#endif
