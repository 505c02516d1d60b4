/* An API object as bytes with what every consumer asks for at hand. Immutable, reference-counted.
 */
#ifndef CLIENT_OBJECT_H
#define CLIENT_OBJECT_H

#include "codec/json.h"

/* Who holds the same objects in this process, so that a cache need not copy most of their bytes. */
struct object_lender {
    /* Text that may end as the object's does, and stays until the loan is given back. NULL: there is none. */
    void *(*lend)(void *ctx, const char *collection, struct str namespace, struct str name, struct str *ret_text);
    void (*give_back)(void *loan);
    void *ctx;
};

struct object {
    uint32_t refs;
    bool deleting; /* has a deletionTimestamp */
    int64_t resource_version;
    const char *namespace; /* "" for cluster scope; points into this allocation */
    const char *name;
    const char *uid;
    const char *controller_uid; /* metadata.ownerReferences[controller=true].uid or "" */
    struct str json;            /* points into this allocation; whole only where there is no lender */
    struct str borrowed;        /* the rest of the text */
    void *loan;
    void (*give_back)(void *loan);
    const struct json *tree;    /* while a cache tells of it, else NULL: for object_read */
};

/* From a decoded tree; bytes are written anew, without metadata.managedFields. -E_INVALID without
 * metadata.name. */
int object_new(const struct json *tree, struct object **ret_object) MUST_CHECK;
/* The same; what follows the metadata is borrowed if the lender (may be NULL) has exactly that. */
int object_borrow(const struct json *tree, const struct object_lender *lender, const char *collection,
                  struct object **ret_object) MUST_CHECK;
/* A quick look before decoding: whether a name or string in it holds this text. */
bool object_mentions(const struct object *o, struct str text);
struct object *object_ref(struct object *o);
void object_unref(struct object *o);
/* Decodes into the arena; NULL when memory ran out (the bytes are known to be well formed). */
struct json *object_json(const struct object *o, struct arena *a) MUST_CHECK;

/* To read only, and valid until the callback returns: in a cache's `changed` the new or deleted object is there
 * already decoded, once for all who listen; otherwise as object_json. */
const struct json *object_read(const struct object *o, struct arena *a) MUST_CHECK;

#endif
