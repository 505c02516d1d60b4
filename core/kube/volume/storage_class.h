/* What a StorageClass of the built-in provisioner may have. */
#ifndef STORAGE_STORAGE_CLASS_H
#define STORAGE_STORAGE_CLASS_H

#include "lib/codec/json.h"

/* Why no claim of that class can be provisioned, on any node; NULL if one can. */
const char *storage_class_fault(struct arena *a, const struct json *class);

#endif
