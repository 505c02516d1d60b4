/*
 * Carries each member's faults (controlplane/api/problems.h) to the others, and serves them at
 * /problems:
 *
 *   {"items": [{"member": NAME, "problems": [TEXT], "warnings": [TEXT], "reconciles": [TEXT]}]}
 *
 * "reconciles" is absent if none keeps failing. Release 0.4.0 shows its lines as notes.
 * A line that concerns an object has a further member, such as
 *
 *   "problems[0]": "REASON,API-VERSION,KIND,NAMESPACE,NAME"
 *
 * which is a string because 0.4.0 shows the elements of any array or object as notes.
 *
 * A member's report is the store key "!problems/ID", which admission never sees. It has a fixed
 * size and exists before there is a fault, so a store at its quota still accepts changes to it.
 * A report with faults expires unless it is renewed: its member may be gone, or rolled back to a
 * release that does not know the key.
 */
#ifndef API_ABOUT_PROBLEM_REPORTS_H
#define API_ABOUT_PROBLEM_REPORTS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

struct api;
struct api_request;
struct arena;
struct json;

/* Until this call, a member's faults are visible only at its own API. address: IP:PORT of that
 * API; copied. -E_NOMEM. */
int problem_reports_start(struct api *api, const char *address) MUST_CHECK;
void problem_reports_tick(struct api *api);
void problem_reports_free(struct api *api);
void problem_reports_serve(struct api_request *r);
/* What that responds with, in the request's arena. -E_NOMEM. */
int problem_reports_list(struct api_request *r, struct json **ret_list) MUST_CHECK;

/* The members, including this one, as [{"id", "name", "address", "running", "leader"}]. The name is
 * "" before a member's first report, and the address also on release 0.3.0. With an external etcd,
 * they are those that have reported in the last 15 minutes. NULL: out of memory. */
struct json *problem_reports_members(struct api *api, struct arena *a) MUST_CHECK;

/* A report also says whether its member can serve at the virtual IP address. Release 0.3.0 and
 * members without such an address do not say. */
enum member_serving { MEMBER_MAY_SERVE, MEMBER_SERVES, MEMBER_CANNOT_SERVE };
void problem_reports_set_serving(struct api *api, enum member_serving serving); /* once started */
enum member_serving problem_reports_serving(struct api *api, uint64_t member);
/* Another member, which may be down, has a report without MEMBER_CANNOT_SERVE. */
bool problem_reports_others_may_serve(struct api *api);

#endif
