/*
 * Kubernetes' protobuf (apimachinery/pkg/runtime/serializer/protobuf), which client-go's typed
 * clients speak: four bytes "k8s\0", then a runtime.Unknown with apiVersion, kind and the object's
 * message.
 *
 * Fields follow the tables (schema_field's protobuf number). Messages that Go embeds, and whose
 * fields therefore lie flat in JSON, are listed in protobuf.c.
 */
#ifndef SCHEMA_PROTOBUF_PROTOBUF_H
#define SCHEMA_PROTOBUF_PROTOBUF_H

#include "kube/schema/schema.h"

/* Whether a kind has this form. Keelson's own have none, and neither have custom resources (NULL). */
bool protobuf_supports(const struct schema_type *type);

/*
 * The object as a tree with apiVersion and kind; run schema_check over it. -E_SYNTAX, with
 * the path of the field ("spec.containers[0].env[1]: malformed protobuf: ..."), when it is
 * malformed or holds what JSON has not; -E_BAD_REQUEST when the kind is unknown; -E_LIMIT: nested
 * too deep, or too many members; -E_NOMEM. Unknown field numbers are skipped, as upstream does.
 * -E_UNSUPPORTED: see protobuf_supports.
 */
int protobuf_decode(struct arena *a, struct str body, struct json **ret_object,
                    struct err *err) MUST_CHECK;

/*
 * The other way, byte for byte as upstream writes it. The object is a stored one (schema_check has
 * passed), with apiVersion and kind. type NULL: a PartialObjectMetadata. Appends to out. -E_NOMEM.
 */
int protobuf_encode(const struct schema_type *type, const struct json *object,
                    struct buf *out) MUST_CHECK;
/* One large field of bytes that is left out of an item, for the caller to decode and insert. */
struct protobuf_gap {
    struct str source; /* the JSON of the object */
    size_t min_bytes;
    struct str text;    /* result: the field's base64, within source; empty: there is no gap */
    size_t bytes_after; /* result: of the output, behind the gap */
};
/* A list is its head, its items and its end. gap may be NULL. */
int protobuf_encode_item(const struct schema_type *type, const struct json *object,
                         struct protobuf_gap *gap, struct buf *out) MUST_CHECK;
/* With one item and the end of a list behind it, this is what protobuf_encode writes; or, if event_type is not
 * NULL, protobuf_encode_event. */
int protobuf_encode_object_head(const char *event_type, struct str version, struct str kind,
                                size_t item_bytes, struct buf *out) MUST_CHECK;
/* metadata: the list's, a ListMeta. item_bytes: of all items together. */
int protobuf_encode_list_head(struct str version, struct str kind, const struct json *metadata,
                              size_t item_bytes, struct buf *out) MUST_CHECK;
void protobuf_encode_list_end(struct buf *out);
/* A frame of a watch: a length of four bytes and a meta.v1.WatchEvent. object: as protobuf_encode
 * wrote it. */
int protobuf_encode_event(const char *type, struct str object, struct buf *out) MUST_CHECK;

#endif
