/*
 * YAML read into the same tree as JSON, as sigs.k8s.io/yaml does: YAML 1.1 scalars (yes, on, 0x1f,
 * 010 ...), keys of any scalar type become strings, `<<` merges. UTF-8, or UTF-16 with its byte
 * order mark. One document; others beside it may be there without content. Of several `<<` in one
 * mapping the later wins, and of a list of merged mappings the earlier.
 *
 * Bounds: depth, and the number of values and bytes of text after aliases are expanded
 * (LIMIT_YAML_NODES, LIMIT_BODY_BYTES), so an alias bomb ends early. Anchors inside themselves are
 * refused.
 */
#ifndef CODEC_YAML_YAML_H
#define CODEC_YAML_YAML_H

#include "lib/codec/json.h"

/* Where each value of a small document (a configuration file) stands: lines and columns from 1. */
struct yaml_mark {
    const struct json *node;
    uint32_t line, column; /* of its key when it is a member */
};
struct yaml_marks { /* in the arena; at most 10,000 are kept */
    struct yaml_mark *list;
    size_t count, room;
};
const struct yaml_mark *yaml_mark_of(const struct yaml_marks *marks,
                                     const struct json *node); /* or NULL */

/* options as for json_parse (NULL: a duplicate key is an error); marks may be NULL. An empty
 * document is null. -E_SYNTAX, -E_LIMIT, -E_NOMEM; messages name line and column. */
int yaml_parse(struct arena *a, struct str text, const struct json_options *options,
               struct json **ret_root, struct yaml_marks *marks, struct err *err) MUST_CHECK;

/* As yaml_parse, but what follows the first document is ignored, as kubectl does in a kubeconfig. */
int yaml_parse_first(struct arena *a, struct str text, const struct json_options *options,
                     struct json **ret_root, struct yaml_marks *marks, struct err *err) MUST_CHECK;
/* The tree of yaml_parse, but numbers and booleans without a tag are the strings that spell them. */
int yaml_parse_untyped(struct arena *a, struct str text, const struct json_options *options,
                       struct json **ret_root, struct err *err) MUST_CHECK;

/* As yaml_parse, for an API object, which upstream converts to JSON text first: `<<` also replaces
 * the keys before it, 1.0 is an integer, and the bound on values is that of JSON. */
int yaml_parse_manifest(struct arena *a, struct str text, const struct json_options *options,
                        struct json **ret_root, struct err *err) MUST_CHECK;
/* The same for any number of documents: an array of those that have content. */
int yaml_parse_manifests(struct arena *a, struct str text, struct json **ret_documents,
                         struct err *err) MUST_CHECK;
/* Turns each whole number of a tree into an integer, as that conversion does. */
void yaml_make_whole_numbers_integers(struct json *j);

/* Block style; strings that could be read as something else are put in double quotes. */
void yaml_write(struct buf *out, const struct json *j);

#endif
