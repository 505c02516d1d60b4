/*
 * Resources whose content makes its reader an administrator: backups hold the cluster's keys, and
 * NodeConfigurations their passphrase. Upstream has neither in its API, so roles that read "*" are
 * given to dashboards and auditors.
 *
 * A wildcard therefore reveals such a resource only to a user who may also create it. Anyone else
 * needs a rule that names it.
 */
#ifndef API_AUTH_SECRET_RESOURCES_H
#define API_AUTH_SECRET_RESOURCES_H

#include "controlplane/api/auth/rbac.h"

enum secret_access {
    SECRET_ACCESS_FULL, /* also to any other resource */
    SECRET_ACCESS_REDACTED,
    SECRET_ACCESS_NONE,
};

/* For an allowed request. Unless the access is full, *ret_creation is the permission that makes it
 * so. */
enum secret_access secret_resource_access(struct rbac *rbac, const struct auth_ask *ask,
                                          struct auth_ask *ret_creation);

/* Whether `have` reveals all that the rules of `wanted` reveal by name. It assumes that `have`
 * covers `wanted`, and reports as rules_cover does. */
int secret_resources_cover(struct arena *a, const struct rules *have, const struct rules *wanted,
                           struct rules *missing) MUST_CHECK;

#endif
