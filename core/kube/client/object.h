/* An API object as bytes with what every consumer asks for at hand. Immutable, reference-counted.
 */
#ifndef CLIENT_OBJECT_H
#define CLIENT_OBJECT_H

#include "lib/codec/json.h"

struct client_holder_ops;
struct client_stored;

struct object_range {
    uint32_t from, size;
};

struct object {
    uint32_t refs;
    bool deleting; /* has a deletionTimestamp */
    int64_t resource_version;
    const char *namespace; /* "" for cluster scope; points into this allocation */
    const char *name;
    const char *uid;
    const char *controller_uid; /* metadata.ownerReferences[controller=true].uid or "" */
    struct str json;            /* points into this allocation; "KIND APIVERSION" with a holder */
    /* Then the holder's text before and behind managedFields, but for the last brace. */
    struct object_range borrowed[2];
    void *holder; /* or NULL */
    const struct client_holder_ops *holder_ops;
    const struct json *tree;    /* while a cache tells of it, else NULL: for object_read */
};

/* From a decoded tree; bytes are written anew, without metadata.managedFields. -E_INVALID without
 * metadata.name. */
int object_new(const struct json *tree, struct object **ret_object) MUST_CHECK;
/* The same without a copy: it refers to the stored text. *ret_tree is its content, to be read only, in an
 * arena that nothing else may allocate from afterwards. */
int object_of_stored(struct arena *a, const struct client_stored *stored, const struct json **ret_tree,
                     struct object **ret_object) MUST_CHECK;
/* A quick look before decoding: whether a name or string in it holds this text. Without memory to
 * look, it says yes. */
bool object_mentions(const struct object *o, struct str text);
struct object *object_ref(struct object *o);
void object_unref(struct object *o);
/* Decodes into the arena; NULL when memory ran out (the bytes are known to be well formed). */
struct json *object_json(const struct object *o, struct arena *a) MUST_CHECK;

/* To read only, and valid until the callback returns: in a cache's `changed` the new or deleted object is there
 * already decoded, once for all who listen; otherwise as object_json. */
const struct json *object_read(const struct object *o, struct arena *a) MUST_CHECK;

#endif
