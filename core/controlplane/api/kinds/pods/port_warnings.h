/* Warnings about ports of a pod that are valid, but hide one another. */
#ifndef API_KINDS_PODS_PORT_WARNINGS_H
#define API_KINDS_PODS_PORT_WARNINGS_H

#include "controlplane/api/write.h"

/* f: the path of the pod's spec. */
void ports_warn(struct write *w, const struct field *f, const struct json *spec);

#endif
