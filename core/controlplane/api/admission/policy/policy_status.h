/* On the leader: writes status.typeChecking of each ValidatingAdmissionPolicy, once for each
 * generation. It is part of the API server, which has the schemas of custom resources. */
#ifndef API_ADMISSION_POLICY_POLICY_STATUS_H
#define API_ADMISSION_POLICY_POLICY_STATUS_H

#include "lib/base/err.h"

struct api;
struct policy_status;

int policy_status_new(struct api *api, struct policy_status **ret) MUST_CHECK;
void policy_status_free(struct policy_status *s); /* accepts NULL */

#endif
