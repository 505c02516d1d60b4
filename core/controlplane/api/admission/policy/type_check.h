/* Checks the expressions of a ValidatingAdmissionPolicy against the schemas of the kinds that its
 * rules name, for status.typeChecking (KEP-3488). Wildcards and subresources are not checked. */
#ifndef API_ADMISSION_POLICY_TYPE_CHECK_H
#define API_ADMISSION_POLICY_TYPE_CHECK_H

#include "lib/codec/json.h"

enum {
    TYPE_CHECK_KINDS = 10,
    TYPE_CHECK_LOOKUPS = 1000, /* combinations of group, version and resource */
    TYPE_CHECK_WARNING_BYTES = 64 * 1024,
};

struct api;
struct type_check;

/* It lives in the arena, as `spec` must. NULL: out of memory. */
struct type_check *type_check_new(struct api *api, struct arena *a, const struct json *spec);
/* Checks one kind. 1: call it again; 0: done; -E_NOMEM. */
int type_check_step(struct type_check *t) MUST_CHECK;
/* The list expressionWarnings. It is incomplete if the arena has failed. */
struct json *type_check_warnings(const struct type_check *t);

#endif
