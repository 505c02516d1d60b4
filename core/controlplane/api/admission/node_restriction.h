/* What others need to know of the admission plugin NodeRestriction. */
#ifndef API_ADMISSION_NODE_RESTRICTION_H
#define API_ADMISSION_NODE_RESTRICTION_H

#include "lib/base/str.h"

/* Whether a node may set or remove this label of its own Node. */
bool node_restriction_allows_label(struct str key);

#endif
