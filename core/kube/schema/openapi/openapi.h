/*
 * The OpenAPI documents, written from the tables. Large (v2 about 2 MB as JSON, and more with each
 * resource that clients define), so they are written in pieces.
 */
#ifndef SCHEMA_OPENAPI_OPENAPI_H
#define SCHEMA_OPENAPI_OPENAPI_H

#include "lib/base/map.h"
#include "kube/schema/schema.h"

/*
 * A document in pieces. Built-in resources are in v2, and in v3 if they are of the group version
 * `built_in`. In order: begin, the paths of each custom resource, begin_schemas, the definition of each,
 * end. begin and begin_schemas write the paths of one built-in resource, or one type, and return
 * OPENAPI_MORE to be called again. Each call appends to out, which the caller may empty or exchange
 * between them. All: -E_NOMEM.
 *
 * v2 in protobuf is gnostic's openapi.v2.Document. Clients ask for
 * application/com.github.proto-openapi.spec.v2@v1.0+protobuf; the response's Content-Type must have a
 * dot for the @, or kubectl refuses it as malformed.
 */
enum { OPENAPI_MORE = 1 };
enum openapi_document { OPENAPI_V3_JSON, OPENAPI_V2_JSON, OPENAPI_V2_PROTOBUF };
struct openapi_writer {
    enum openapi_document document;
    struct buf *out;
    struct schema_group_version built_in; /* NULLs: none */
    struct map *written; /* if set, paths and definitions are added to it, and none is written twice */
    bool (*serves)(const void *ctx, const char *group, const char *version); /* NULL: all built-in ones */
    const void *ctx;
    /* Its own, zero at first: */
    bool any;
    size_t next_resource, next_type;
    uint8_t *marks;
};
void openapi_writer_done(struct openapi_writer *w);
int openapi_begin(struct openapi_writer *w) MUST_CHECK;
int openapi_put_resource(struct openapi_writer *w, const struct schema_resource *r) MUST_CHECK;
int openapi_put_path(struct openapi_writer *w, const char *path, const struct json *item) MUST_CHECK;
int openapi_begin_schemas(struct openapi_writer *w) MUST_CHECK;
/* name: "com.example.v1.Widget"; schema in the form of the document. */
int openapi_put_definition(struct openapi_writer *w, const char *name,
                           const struct json *schema) MUST_CHECK;
int openapi_end(struct openapi_writer *w) MUST_CHECK;

#endif
