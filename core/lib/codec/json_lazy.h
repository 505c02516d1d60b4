/*
 * JSON that is read only as far as it is used, for text that json_write has written.
 *
 * One pass finds where each array and object ends. A container then stays unread until a function
 * of json.h needs its members. Until then, json_write copies its text, json_clone copies one node,
 * and json_equal compares text. The tree behaves like that of json_parse in every other way.
 *
 * Reading a container later allocates from the arena. If that fails, or if the text is malformed,
 * the container looks empty, cannot be changed, and `failed` of the arena is set. So the owner must
 * check the arena before it acts on anything that it has read, and must not move the arena.
 */
#ifndef CODEC_JSON_LAZY_H
#define CODEC_JSON_LAZY_H

#include "lib/codec/json.h"

/* Copies the text, and reads the members of the root. -E_SYNTAX, -E_NOMEM. */
int json_parse_lazily(struct arena *a, struct str text, struct json **ret_root) MUST_CHECK;

/* For a reader that could not cope with a container that fails to be read: reserves memory for all
 * of the tree, or reads a large one now. This holds until something else allocates from the arena.
 * text_bytes: as given to json_parse_lazily. False: out of memory. */
bool json_lazy_reserve(struct arena *a, const struct json *root, size_t text_bytes) MUST_CHECK;

/* As json_clone, but keys and strings stay those of j, which must live as long as the copy. */
struct json *json_clone_nodes(struct arena *a, const struct json *j);

/* The size of the array or object with which the text starts, without reading it; 0: it does not
 * end. */
size_t json_container_size(struct str text);

/* The text of an unread container; otherwise {NULL, 0}. Accepts NULL. */
struct str json_unread_text(const struct json *j);

#endif
