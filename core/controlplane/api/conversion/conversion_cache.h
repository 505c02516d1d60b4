/*
 * The results of conversion webhooks, and the calls that produce them.
 *
 * An entry is identified by its input and its target version. It lives while a request holds it,
 * so concurrent readers of one object share one call. A call is cancelled when none of its entries
 * is held. A failure is visible only to the requests that held the entry at that time.
 */
#ifndef API_CONVERSION_CONVERSION_CACHE_H
#define API_CONVERSION_CONVERSION_CACHE_H

#include "controlplane/api/conversion/conversion.h"

struct conversion_input {
    const struct crd_version *to;
    struct str text;
    bool is_stored; /* the text and the result have the stored form of object.h */
    int64_t revision;
    /* Makes the object for the webhook, if it has to be called. NULL: out of memory. */
    struct json *(*decode)(struct arena *a, const struct conversion_input *input);
};

/* The result, which the request then holds. Errors as for conversion_object. */
int conversion_cache_get(struct api_request *r, const struct conversion_input *input,
                         struct str *ret) MUST_CHECK;
/* A result that any request holds, valid in this turn of the loop; otherwise {NULL, 0}. */
struct str conversion_cache_peek(const struct conversion_input *input);

/* The stored value that the request works on, or NULL. Setting another releases its entries. */
struct store_value *conversion_cache_subject(const struct api_request *r);
int conversion_cache_set_subject(struct api_request *r, struct store_value *v) MUST_CHECK;

/* conversion_wait for a result that the request can do without. A full pool of calls counts as a
 * failure of the webhook. Once half of its timeout has passed, in however many waits, the request
 * resumes and skips such conversions. */
int conversion_wait_optional(struct api_request *r, int rc, void (*resume)(struct api_request *r));
/* After a failed conversion. The first reason is copied, and holds for the rest of the request. */
void conversion_skip_optional(struct api_request *r, const char *reason);
/* That reason, or NULL. */
const char *conversion_optional_failure(const struct api_request *r);

#endif
