/*
 * Turns the verified claims of a token into a user, by the claimMappings, claimValidationRules and
 * userValidationRules of one `jwt` entry of an AuthenticationConfiguration (KEP-3331).
 */
#ifndef API_AUTH_OIDC_CLAIM_MAPPING_H
#define API_AUTH_OIDC_CLAIM_MAPPING_H

#include "controlplane/api/request.h"

enum { CLAIM_MAPPING_COST = 1000000 }; /* in CEL's units, of all expressions for one token */

struct claim_mapping;

/* Compiles the entry's expressions, and keeps the entry. On failure *culprit is the offending
 * value, and err describes a valid one. -E_INVALID, -E_LIMIT, -E_NOMEM. */
int claim_mapping_new(const struct json *entry, struct claim_mapping **ret_mapping,
                      const struct json **culprit, struct err *err) MUST_CHECK;
void claim_mapping_free(struct claim_mapping *m); /* accepts NULL */

/* The user is in the arena. zones may be NULL. -E_UNAUTHORIZED with the reason; -E_NOMEM. */
int claim_mapping_apply(const struct claim_mapping *m, struct arena *a, const struct json *claims,
                        const struct zone_files *zones, struct user *ret_user,
                        struct err *err) MUST_CHECK;

#endif
