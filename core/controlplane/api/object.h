/*
 * Objects as they are stored, what is kept decoded beside them, and the kinds with their rules.
 *
 * Stored form: the object's JSON without apiVersion, kind and resourceVersion, and with metadata
 * first, so that every stored value begins with OBJECT_PREFIX and output is a copy with the three
 * spliced in at a known place. Keys: /GROUP/RESOURCE/NAMESPACE/NAME, "core" for the core group and
 * no NAMESPACE for cluster scope.
 */
#ifndef API_OBJECT_H
#define API_OBJECT_H

#include "controlplane/api/request.h"
#include "lib/codec/selector.h"

#define OBJECT_PREFIX "{\"metadata\":{"

enum { OBJECT_PREFIX_SIZE = sizeof(OBJECT_PREFIX) - 1 };

/* ---- kinds ---- */
struct kind_field {              /* selectable, besides metadata.name and metadata.namespace */
    const char *selector, *path; /* dotted path in the stored form */
    const char *absent;          /* value where there is none: booleans and numbers; NULL: "" */
    const char *other;           /* path whose value it has instead of an empty one, or NULL */
};
#define SELECTABLE(path_) .selector = path_, .path = path_

enum kind_flag {
    KIND_STATUS = 1 << 0,     /* has a status subresource: create and update leave status alone */
    KIND_GENERATION = 1 << 1, /* metadata.generation counts changes of spec */
    KIND_GRACEFUL = 1 << 2,   /* DELETE waits for a grace period */
    KIND_CREATE_ON_UPDATE = 1 << 3,
    KIND_RETURN_DELETED = 1 << 4, /* DELETE answers with the object */
    KIND_ORPHANS = 1 << 5,        /* dependents are orphaned unless asked otherwise */
    KIND_STATUS_ONLY = 1 << 6,    /* status updates leave labels and annotations alone, too */
    KIND_KEEP_STATUS = 1 << 7,    /* create takes the client's status */
    KIND_CONDITIONAL = 1 << 8,    /* an update must name the revision that it changes */
    KIND_META_LAST = 1 << 9,      /* metadata is only looked at when the rest is right */
};

struct kind {
    const char *group, *resource;
    unsigned flags;
    const char *(*name_rule)(struct str name); /* NULL: names_dns1123_subdomain */
    const struct kind_field *fields;           /* ends with {.selector = NULL}; or NULL */
    /* Each gets the write with object (and old, on update); problems go to w->errors. */
    void (*set_defaults)(struct write *w);
    void (*prepare_create)(struct write *w);
    void (*prepare_update)(struct write *w);
    void (*validate)(struct write *w);        /* create and update */
    void (*validate_update)(struct write *w); /* against old */
    /* Refusals and store operations that belong to the same command; nonzero: answered. */
    int (*commit)(struct write *w);
    /* Before the last copy is deleted: further operations for the command. */
    void (*deleted)(struct write *w);
    /* DELETE, before it is decided what becomes of object; nonzero: answered. */
    int (*before_delete)(struct write *w);
    uint64_t form; /* of the fields; 0: they never change */
};

/* Never NULL: resources without a file of their own get the generic kind. */
const struct kind *kind_find(const struct schema_resource *r);

/* ---- object.c ---- */
struct companion { /* beside a stored value: what selectors ask for */
    uint64_t form; /* kind->form that the fields were taken for */
    uint32_t label_count, field_count;
    /* Where each text ends in the bytes that follow these. Labels: key, value ...; then the fields'
     * values, in the kind's order. */
    uint32_t ends[];
};
/* Made when missing; NULL: out of memory. */
const struct companion *companion_of(const struct kind *kind, struct store_value *v);
struct companion *companion_new(const struct kind *kind, const struct json *object);
struct companion *companion_parse(const struct kind *kind, struct str stored);
bool companion_label(const struct companion *c, struct str key, struct str *ret_value);
struct str companion_field(const struct companion *c, uint32_t index); /* of kind->fields */

/* Key of an object, or with an empty name the prefix of a namespace's, or of all. */
struct str object_key(struct arena *a, const struct schema_resource *res, struct str ns,
                      struct str name);
struct str object_key_of(struct arena *a, const char *group, const char *resource, struct str ns,
                         struct str name);
void object_key_split(struct str key, bool namespaced, struct str *ret_ns, struct str *ret_name);
/* Stored bytes as a tree of the resource's version, with apiVersion, kind and resourceVersion. */
int object_decode(struct arena *a, const struct schema_resource *res, struct str stored,
                  int64_t revision, struct json **ret) MUST_CHECK;
/* The same as a tree of codec/json_lazy.h: the arena must be checked after the tree has been read. */
int object_decode_lazily(struct arena *a, const struct schema_resource *res, struct str stored,
                         int64_t revision, struct json **ret) MUST_CHECK;
/* Size of the metadata object, braces included, at the front of a stored value. */
size_t object_metadata_size(struct str stored);
/* Its metadata alone, as a PartialObjectMetadata. */
int object_metadata(struct arena *a, struct str stored, int64_t revision,
                    struct json **ret) MUST_CHECK;
/* And back: changes the tree. */
int object_encode(struct arena *a, const struct schema_resource *res, struct json *object,
                  struct buf *out) MUST_CHECK;
/* Is the resource kept in another version's form than its own? */
bool object_converted(const struct schema_resource *res);
/* Name of a selectable field as the stored form has it; field itself where that is the same. */
struct str convert_field(struct arena *a, const struct schema_resource *res, struct str field);
/* Moves a tree between a resource's own form and the stored one. */
int convert_from_stored(struct arena *a, const struct schema_resource *res,
                        struct json *object) MUST_CHECK;
int convert_to_stored(struct arena *a, const struct schema_resource *res,
                      struct json *object) MUST_CHECK;
/* The stored object of a plain group and resource as a tree, or NULL. */
struct json *object_load(struct api *api, struct arena *a, const char *group, const char *resource,
                         struct str ns, struct str name, struct store_value **ret_value);
/* The same as a tree of codec/json_lazy.h. For the arena of a write, which request_txn checks. */
struct json *object_load_lazily(struct api *api, struct arena *a, const char *group, const char *resource,
                                struct str ns, struct str name);
/* "apps/v1" or "v1"; "" when out of memory. */
const char *group_version(struct arena *a, const char *group, const char *version);
const char *storage_group(const char *group, const char *resource);

/* ---- selection of objects, for list, watch and deletecollection ---- */
struct selection {
    const struct kind *kind;
    bool namespaced;
    struct selector labels;
    struct selector_fields fields;
    int *field_at;       /* index in the kind's fields; -1 name, -2 namespace */
    struct str key_name; /* metadata.name=x as an equality, or empty */
    const struct schema_resource *converts; /* whose fields a webhook has to make first, or NULL */
};
int selection_parse(struct api_request *r, struct selection *ret); /* nonzero: answered */
bool selection_any(const struct selection *s);
/* 1, 0, or -E_NOMEM. With s->converts, 1 means "perhaps" until the value is converted: ask again. */
int selection_matches(const struct selection *s, struct store_value *v);

#endif
