/* The cluster's Pod Security defaults and exemptions, in upstream's PodSecurityConfiguration. */
#ifndef API_ADMISSION_POD_SECURITY_CONFIGURATION_H
#define API_ADMISSION_POD_SECURITY_CONFIGURATION_H

#include "lib/codec/json.h"

/* Validates a PodSecurityConfiguration, or an AdmissionConfiguration around one. Returns NULL, or
 * what was expected at *ret_culprit. */
const char *pod_security_configuration_check(const struct json *document,
                                             const struct json **ret_culprit);
/* The PodSecurityConfiguration in a valid document. Accepts NULL. */
const struct json *pod_security_configuration(const struct json *document);
/* list: "namespaces", "usernames" or "runtimeClasses". Accepts a NULL configuration. */
bool pod_security_exempts(const struct json *configuration, const char *list, struct str name);

#endif
