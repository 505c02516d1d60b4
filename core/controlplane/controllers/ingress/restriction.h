/*
 * Tells what an annotation that Keelson does not implement would restrict under the ingress
 * controller that it was written for. The decision rests on the words of its name, so it also
 * covers misspelled annotations and controllers that are not listed. A reference to an object that
 * may hold a restriction, such as a Kong plugin, counts as one. Rate limits do not.
 */
#ifndef CTL_INGRESS_RESTRICTION_H
#define CTL_INGRESS_RESTRICTION_H

#include "lib/codec/json_index.h"

#define NGINX_PREFIX "nginx.ingress.kubernetes.io/"

enum restriction_kind {
    RESTRICTS_NOTHING,
    RESTRICTS_TO_HTTPS,
    RESTRICTS_ROUTES,      /* those of its object */
    RESTRICTS_HOSTS,       /* all routes of the object's hosts */
    RESTRICTS_TO_CANARY,   /* the object inherits the restrictions of another one */
    RESTRICTS_BY_PATTERNS, /* the object's other restrictions take its paths as expressions */
};

struct restriction {
    enum restriction_kind kind;
    /* NULL, or nginx locations that are restricted on the object's hosts: [{modifier, path}] */
    struct json *locations;
    struct str directive; /* of an nginx snippet: the one that restricts more than a location */
};

bool is_controller_annotation(struct str key);
/* annotation: a member of annotations. Allocation failures are recorded in the arena. */
struct restriction restriction_of(struct arena *a, struct json_index *annotations,
                                  const struct json *annotation);

struct restricting_annotations { /* names, or NULL */
    const char *closes, *https_only;
};

/* Of a Service or a Gateway API route, on which Keelson implements none. object: may be NULL. */
struct restricting_annotations restricting_annotations(struct arena *a, const struct json *object);
/* patterns: separated by spaces. Each may start or end with "*". */
bool matches_any(struct str text, const char *patterns);

#endif
