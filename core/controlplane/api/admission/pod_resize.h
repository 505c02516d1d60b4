/* PodResizeValidator: rejects a resize that the pod's node can never carry out (KEP-1287),
 * also for want of a declared feature. */
#ifndef API_ADMISSION_POD_RESIZE_H
#define API_ADMISSION_POD_RESIZE_H

#include "controlplane/api/write.h"

/* Nonzero: the request has got its response. */
int admit_pod_resize(struct write *w);

#endif
