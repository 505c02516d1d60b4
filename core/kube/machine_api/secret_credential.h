/* A credential that Keelson takes from a Secret in kube-system and sends to another system. */
#ifndef MACHINE_API_SECRET_CREDENTIAL_H
#define MACHINE_API_SECRET_CREDENTIAL_H

#include "lib/codec/json.h"

/* The key's value, without a byte order mark and the white space around it; empty if the key or the
 * Secret is absent. -E_INVALID: it is UTF-16 or not base64. -E_NOMEM. */
int secret_credential_read(struct arena *a, const struct json *secret, const char *key,
                           struct str *ret_value, struct err *err) MUST_CHECK;

#endif
