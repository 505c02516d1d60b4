/* What a NetworkPolicy allows, in words for a pod's events. Pure. */
#ifndef NODE_POLICY_EXPLAIN_H
#define NODE_POLICY_EXPLAIN_H

#include "lib/codec/json.h"

/* rules: spec.ingress with "from", or spec.egress with "to". For example "from pods app=web on
 * TCP 80, from 10.0.0.0/8"; cut short with "..." if it is long. NULL: out of memory. */
const char *explain_rules(struct arena *a, const struct json *rules, const char *peers);

#endif
