/* What field managers need to know of the scale subresource, which subresource.c serves. */
#ifndef API_VERBS_SCALE_H
#define API_VERBS_SCALE_H

#include "api/write.h"

/* The dotted path of the field that a Scale's spec.replicas stands for. */
const char *scale_replicas_path(struct write *w);

#endif
