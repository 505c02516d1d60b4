/* The values of `format` that upstream validates in strings (kube-openapi/pkg/validation/strfmt).
 */
#ifndef API_CRD_FORMAT_H
#define API_CRD_FORMAT_H

#include "base/arena.h"

struct crd_format;

/* NULL: it is unknown. Hyphens in the name are ignored. */
const struct crd_format *crd_format_find(struct str name);
/* Out of memory: scratch has failed. */
bool crd_format_fits(struct arena *scratch, const struct crd_format *format, struct str text);

#endif
