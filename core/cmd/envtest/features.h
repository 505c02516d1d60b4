/* The flags of kube-apiserver that turn things on and off by name: admission plugins, authorizers,
 * API versions and feature gates. */
#ifndef ENVTEST_FEATURES_H
#define ENVTEST_FEATURES_H

#include "controlplane/api/envtest.h"

/* Sets those members of `api`. -E_INVALID names the flag and what is not supported. */
int envtest_features_read(struct arena *a, const struct json *flags, struct api_envtest *api,
                          struct err *err) MUST_CHECK;

#endif
