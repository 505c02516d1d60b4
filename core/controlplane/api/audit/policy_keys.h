/* Finds misspelled keys in an audit policy, which can make a rule match more than was meant.
 * audit_policy_new accepts them, because a node must still start with its existing policy. */
#ifndef API_AUDIT_POLICY_KEYS_H
#define API_AUDIT_POLICY_KEYS_H

#include "lib/codec/json.h"

/* Accepts NULL. -E_INVALID: err names the first unknown key, its place and the valid keys. */
int audit_policy_check_keys(const struct json *policy, struct err *err) MUST_CHECK;

#endif
