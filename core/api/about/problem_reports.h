/*
 * Carries each member's faults (api/problems.h) to the others, and serves them at /problems:
 *
 *   {"items": [{"member": NAME, "problems": [TEXT], "warnings": [TEXT]}]}
 *
 * A member's report is the store key "!problems/ID", which admission never sees. It has a fixed
 * size and exists before there is a fault, so a store at its quota still accepts changes to it.
 * A report with faults expires unless it is renewed: its member may be gone, or rolled back to a
 * release that does not know the key.
 */
#ifndef API_ABOUT_PROBLEM_REPORTS_H
#define API_ABOUT_PROBLEM_REPORTS_H

#include "base/err.h"

struct api;
struct api_request;
struct json;

/* Until this call, a member's faults are visible only at its own API. -E_NOMEM. */
int problem_reports_start(struct api *api) MUST_CHECK;
void problem_reports_tick(struct api *api);
void problem_reports_free(struct api *api);
void problem_reports_serve(struct api_request *r);
/* What that responds with, in the request's arena. -E_NOMEM. */
int problem_reports_list(struct api_request *r, struct json **ret_list) MUST_CHECK;

#endif
