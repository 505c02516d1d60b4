/* The variable `device` of the selectors of DeviceClasses and ResourceClaims. Source: KEP-4381. */
#ifndef CEL_DEVICE_H
#define CEL_DEVICE_H

#include "kube/cel/cel.h"

extern const struct cel_env cel_device_env;

/* Of a Device of that driver's ResourceSlice, in the run's arena. -E_INVALID, -E_NOMEM. */
int cel_device_value(struct cel_run *run, struct str driver, const struct json *device,
                     struct cel_value *ret, struct err *err) MUST_CHECK;

#endif
