/* Shared by pull.c and referrers.c. */
#ifndef PULL_PULL_INT_H
#define PULL_PULL_INT_H

#include "kube/registry/endpoint.h"
#include "kube/registry/registry.h"

struct pull {
    struct pull_options o;
    struct pull_image image;
    char chosen[PULL_DIGEST_BYTES]; /* of the manifest that an index led to, or "" */
    struct endpoints endpoints;
    size_t first; /* of them: the one that gave something last, and is asked first */
    struct registry registry;
    const struct endpoint *open;  /* whose registry that is; NULL: none */
    bool shunned[PULL_NEIGHBORS]; /* has failed otherwise than by not having a layer */
    struct buf document, config;
    struct response head; /* of the document */
};

/* Reads kind ("manifests", "blobs", "referrers") of a name from the open registry into
 * p->document; its digest must be the one expected, unless that is empty. */
int pull_document(struct pull *p, const char *kind, const char *name, const char *expected,
                  char ret_digest[PULL_DIGEST_BYTES], struct err *err) MUST_CHECK;
/* Looks in the open registry for a signature of the image by one of o.keys. -E_FORBIDDEN: none. */
int pull_find_signature(struct pull *p, void *unused, struct err *err) MUST_CHECK;

#endif
