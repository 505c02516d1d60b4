/* Taints of nodes and what tolerates them. Source: kubernetes.io, "Taints and Tolerations". */
#ifndef CODEC_TAINT_H
#define CODEC_TAINT_H

#include "codec/json.h"

/* One v1.Toleration. */
bool taint_tolerates(const struct json *toleration, const struct json *taint);
/* Any of a pod's spec.tolerations. */
bool taint_tolerated(const struct json *tolerations, const struct json *taint);

/* KEY=VALUE:EFFECT or KEY:EFFECT, as kubectl and the kubelet take a taint. */
struct taint_text {
    struct str key, value, effect;
};
bool taint_parse(struct str text, struct taint_text *ret_taint);

#endif
