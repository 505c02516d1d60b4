/*
 * Where an image is asked for: mirrors in order, then the registry itself, once with each login.
 */
#ifndef PULL_ENDPOINT_H
#define PULL_ENDPOINT_H

#include "kube/registry/pull.h"

struct endpoint {
    struct http_url url;
    bool mirror;             /* of the registry, and not that itself */
    bool to_http;            /* https may lead to http */
    struct url_tls *tls;     /* NULL: the default roots */
    struct pull_login login; /* empty: none */
};

struct endpoints {
    struct endpoint *at; /* the caller frees it with mem_free, also after an error */
    size_t count;
};

/* The login of a mirror is that of its own entry among the registries. Errors: a malformed mirror. */
int endpoints_find(const struct pull_options *o, const struct pull_reference *reference, struct endpoints *ret_endpoints,
                   struct err *err) MUST_CHECK;
/* The same port by the other scheme: a server that speaks HTTP there does not speak HTTPS. */
bool endpoint_other_scheme(const struct endpoint *a, const struct endpoint *b);

#endif
