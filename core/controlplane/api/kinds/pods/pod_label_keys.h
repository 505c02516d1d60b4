/* matchLabelKeys and mismatchLabelKeys of a new pod (KEP-3243, KEP-3633). */
#ifndef API_KINDS_PODS_POD_LABEL_KEYS_H
#define API_KINDS_PODS_POD_LABEL_KEYS_H

#include "controlplane/api/kinds/kinds.h"

/* Adds the pod's own value of each key to the labelSelector beside it. */
void pod_label_keys_merge(struct write *w);

#endif
