/* The values of `format` that upstream validates in strings (kube-openapi/pkg/validation/strfmt).
 */
#ifndef API_CRD_FORMAT_H
#define API_CRD_FORMAT_H

#include "lib/base/arena.h"

struct crd_format;

/* Hyphens in the name are ignored. */
bool crd_format_is_known(struct str name);
/* *cache, at first NULL, holds the formats already compiled into a. NULL: unknown, or a has failed.
 */
const struct crd_format *crd_format_compile(struct arena *a, const struct crd_format **cache,
                                            struct str name);
/* A text that takes too many steps to match does not fit. Out of memory: scratch has failed. */
bool crd_format_fits(struct arena *scratch, const struct crd_format *format, struct str text);

#endif
