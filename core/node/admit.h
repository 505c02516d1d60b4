/* May this pod run here? The scheduler thought so; the node decides on what it really has. */
#ifndef NODE_ADMIT_H
#define NODE_ADMIT_H

#include "node/node_int.h"

/* 0, or -E_FORBIDDEN with upstream's reason ("OutOfcpu", "NodeAffinity") and message. */
int admit_check(struct step *s, const char **ret_reason, struct err *err) MUST_CHECK;
/* May it have the requests that its spec has now? -E_AGAIN: not beside the other pods; -E_LIMIT: never here. */
int admit_resize(struct step *s, struct err *err) MUST_CHECK;

#endif
