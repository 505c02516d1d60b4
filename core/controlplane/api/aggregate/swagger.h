/* An aggregated server's OpenAPI v2 document, reduced to one group version. */
#ifndef API_AGGREGATE_SWAGGER_H
#define API_AGGREGATE_SWAGGER_H

#include "kube/schema/openapi/openapi.h"
#include "lib/port/crypto.h"

enum { SWAGGER_BYTES = 16 * 1024 * 1024 };

struct swagger { /* immutable */
    uint32_t refs;
    uint8_t digest[SHA256_BYTES];
    size_t size;
    char text[]; /* JSON with `paths` and `definitions` */
};

/* Keeps the paths below /apis/GROUP/VERSION/ and the definitions that they refer to. Shared
 * parameters are inlined. *ret is NULL without such paths. -E_SYNTAX also for a schema that would
 * make clients reject the merged document, such as one with a dangling reference. */
int swagger_new(struct str document, struct schema_group_version gv, struct swagger **ret,
                struct err *err) MUST_CHECK;
struct swagger *swagger_ref(struct swagger *s);
void swagger_unref(struct swagger *s); /* accepts NULL */

/* These convert to v3 if that is the writer's document. -E_NOMEM. */
int swagger_put_paths(const struct swagger *s, struct openapi_writer *w) MUST_CHECK;
int swagger_put_definitions(const struct swagger *s, struct openapi_writer *w) MUST_CHECK;

#endif
