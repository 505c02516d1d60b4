/*
 * Converts objects between the versions of their kind, which for a custom resource may take a call
 * of its webhook (apiextensions-apiserver, pkg/apiserver/conversion).
 *
 * Any stage of a request can wait for that. It calls conversion_object or conversion_stored, before
 * it does anything that it cannot repeat. If the result is not known yet, it gets -E_AGAIN and passes
 * that to conversion_wait. It is then run again, and the same call returns the result or the failure.
 * Objects that it requested for one version before it waits go into one ConversionReview.
 *
 * A stored custom object ends with its version. Reading only metadata never calls the webhook.
 * Labels are selected as stored, fields as the request's version has them.
 *
 *   conversion.c         what is converted, and how
 *   conversion_cache.c   results, calls in progress, and the requests that wait for them
 *   conversion_review.c  ConversionReview: one call for several objects
 */
#ifndef API_CONVERSION_CONVERSION_H
#define API_CONVERSION_CONVERSION_H

#include "controlplane/api/webhook_call.h"
#include "controlplane/api/crd/crd.h"

enum {
    CONVERSION_BATCH = 500,                /* objects in one call */
    CONVERSION_BATCH_BYTES = 1024 * 1024,  /* of them as stored; one larger object goes alone */
    CONVERSION_HELD_BYTES = 32 * 1024 * 1024, /* of results; a request with more makes no further call */
    CONVERSION_TIMEOUT_S = 30,
};

int conversions_new(struct api *api) MUST_CHECK; /* api->conversions */
void conversions_free(struct api *api);

/* A copy of the object in the version of another resource, neither pruned nor defaulted. It may share
 * the object's strings. -E_AGAIN; -E_UNAVAILABLE: the webhook has failed; -E_NOMEM. */
int conversion_object(struct api_request *r, struct arena *a, const struct schema_resource *from,
                      const struct schema_resource *to, const struct json *object, struct json **ret) MUST_CHECK;
/* Lets object_decode read the text as res. The same errors. */
int conversion_stored(struct api_request *r, const struct schema_resource *res, struct str stored,
                      int64_t revision) MUST_CHECK;
/* Makes a step (request.h) of their result: it waits after -E_AGAIN, and responds with other errors. */
int conversion_wait(struct api_request *r, int rc, void (*resume)(struct api_request *r));
/* The message for their last error. */
const char *conversion_error(const struct api_request *r, int rc);
size_t conversion_held_bytes(const struct api_request *r);

/* Does reading that resource in this form ever ask a webhook? */
bool conversion_asks(const struct api_request *r, const struct schema_resource *res);
/* Can the bytes be decoded as res now? */
bool conversion_ready(const struct schema_resource *res, struct str stored);
/* A step: conversion_stored for the values that a verb works on next. If the first is another than
 * last time, the request's earlier results are released. `failed`, if given, responds to a failure. */
int conversion_prepare(struct api_request *r, const struct schema_resource *res,
                       struct store_value *const *values, size_t count,
                       void (*resume)(struct api_request *r),
                       void (*failed)(struct api_request *r, const char *message)) MUST_CHECK;
/* A GET keeps the value that it has prepared: it would never catch up with a busy object. */
struct store_value *conversion_value_to_read(const struct api_request *r, struct store_value *current);
/* The resource in whose version custom objects are stored; others are their own. */
const struct schema_resource *conversion_storage(const struct schema_resource *res);
/* False for a custom object that is not stored in that version. */
bool conversion_is_current(const struct schema_resource *res, struct str stored);
/* Lets go of what was prepared, and of what is under way. */
void conversion_release(struct api_request *r);

/* Stored bytes in the form of the version; -E_UNAVAILABLE: not prepared. */
int conversion_find(const struct crd_version *to, struct str stored, struct str *ret) MUST_CHECK;
/* For the tree of that result: it has the defaults of the stored version, and only the fields of `to`. */
int conversion_apply_schemas(struct arena *a, const struct crd_version *to, struct str stored,
                             struct json *object) MUST_CHECK;

/* ---- the webhook of a definition ---- */
struct conversion_hook {
    struct conversions *owner; /* NULL: the API server is gone */
    struct list link;          /* of the owner's; its dead ones until the loop has freed them */
    struct webhook_client hook;
};

/* ---- conversion_review.c ---- */
struct conversion_review;
/* converted: as many as were asked about, in their order, in an arena that lives until the call
 * ends; or NULL and why, as upstream words it. */
typedef void conversion_done_fn(void *ctx, const struct json *converted, const char *message);
/* objects: an array of objects with apiVersion and kind, copied. Nonzero: done does not come; err
 * holds the whole message. */
int conversion_review_new(struct api *api, const char *holder, struct crd *crd, struct conversion_hook *h,
                          const struct crd_version *to, const struct json *objects,
                          conversion_done_fn *done, void *ctx, struct conversion_review **ret,
                          struct err *err) MUST_CHECK;
void conversion_review_free(struct conversion_review *c); /* accepts NULL; cancels */

struct conversion_question { /* what an answer is held against */
    const char *version;        /* of the review: "apiextensions.k8s.io/v1" */
    const char *uid;
    const char *desired;        /* "example.com/v2" */
    const char *kind;           /* "example.com/v1, Kind=Widget" of the first object */
    const struct json *objects; /* at least one */
};
/* What a webhook sent, whatever it is: the converted objects, as many as were asked about, each of
 * the desired version, with the metadata that it had but for labels and annotations, and within
 * what can be read back. NULL: why not; that is NULL too without memory. */
const struct json *conversion_answer(const struct conversion_question *q, struct arena *a,
                                     struct str body, const char **ret_message);

#endif
