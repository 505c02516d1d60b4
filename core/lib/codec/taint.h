/* Taints of nodes and what tolerates them. Source: kubernetes.io, "Taints and Tolerations". */
#ifndef CODEC_TAINT_H
#define CODEC_TAINT_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

/* One v1.Toleration. */
bool taint_tolerates(const struct json *toleration, const struct json *taint);
/* Any of a pod's spec.tolerations. */
bool taint_tolerated(const struct json *tolerations, const struct json *taint);

/* A pod's tolerations, for many taints. As in json_index.h, the hash table is built only for a long
 * list that is searched repeatedly. Set `list`, and zero the rest. */
struct tolerations {
    const struct json *list;
    const struct json **in_order;
    struct map by_match; /* what it tolerates -> an element of in_order */
    uint32_t walks;
};

/* The first that tolerates the taint, or NULL. */
const struct json *tolerations_find(struct tolerations *x, const struct json *taint);
void tolerations_done(struct tolerations *x);
#define CLEANUP_TOLERATIONS __attribute__((cleanup(tolerations_done)))

/* KEY=VALUE:EFFECT or KEY:EFFECT, as kubectl and the kubelet take a taint. */
struct taint_text {
    struct str key, value, effect;
};
bool taint_parse(struct str text, struct taint_text *ret_taint);

#endif
