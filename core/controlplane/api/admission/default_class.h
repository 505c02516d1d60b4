/* Classes of which one is the default. */
#ifndef API_ADMISSION_DEFAULT_CLASS_H
#define API_ADMISSION_DEFAULT_CLASS_H

#include "lib/codec/json.h"

struct api;

/* The newest class that is annotated as the default; of equals, the first by name. NULL: there is
 * none, or the arena has failed. */
const struct json *default_storage_class(struct api *api, struct arena *a);
const struct json *default_ingress_class(struct api *api, struct arena *a);

#endif
