/* /statusz and /flagz of a component (KEP-4827, KEP-4828): text, or the kinds Statusz and Flagz of
 * config.k8s.io in JSON or YAML. */
#ifndef WIRE_ZPAGES_H
#define WIRE_ZPAGES_H

#include "lib/codec/json.h"

#define ZPAGES_ACCEPTED                                                                 \
    "only the following media types are accepted: text/plain, and application/json or " \
    "application/yaml with ;g=config.k8s.io;v=v1beta1;as=Statusz or as=Flagz"

enum zpage { ZPAGE_STATUS, ZPAGE_FLAGS };

struct zpages {
    const char *component;
    int64_t started_s, uptime_s;
    const char *paths;        /* for debugging; sorted, separated by spaces */
    const struct json *flags; /* an object of strings, none of them secret */
};

/* Appends a page in the first form of the Accept header that it has, and returns the content type.
 * NULL: it has none, which is a 406. Check the arena and `out` afterwards. */
const char *zpages_write(struct arena *a, const struct zpages *z, enum zpage page,
                         struct str accept, struct buf *out);

#endif
