/* What the schema of a definition must be. */
#ifndef API_CRD_SCHEMA_CHECK_H
#define API_CRD_SCHEMA_CHECK_H

#include "controlplane/api/field.h"
#include "kube/cel/regex/regex.h"
#include "lib/codec/zone.h"

enum { SCHEMA_DEPTH = 60 }; /* that a schema may be nested */

/* schema_check.c: all of it, the rules too. */
void schema_check_all(struct field_errors *e, const struct zone_files *zones,
                      const struct field *path, const struct json *schema);
/* structure.c: only its structure. */
void schema_check_structure(struct field_errors *e, const struct field *path,
                            const struct json *schema);
/* The schema at a path such as .spec.x or, with brackets, .spec['x']: NULL and *ret, or what is wrong
 * with the path. field, if not NULL, gets the path as errors name it. */
const char *schema_find(struct arena *a, const struct json *schema, struct str path, bool brackets,
                        struct buf *field, const struct json **ret);

/* version_check.c: the other parts of a version. all: what the versions have in common stands at
 * spec to upstream, and messages name that place. */
void version_check(struct field_errors *e, const struct field *spec, const struct json *versions);

#endif
