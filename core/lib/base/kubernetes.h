/* The version of Kubernetes whose API is served; written by core/schema/gen/upstream.py. */
#ifndef BASE_KUBERNETES_H
#define BASE_KUBERNETES_H

#define KUBERNETES_MINOR "37"
#define KUBERNETES_VERSION "v1." KUBERNETES_MINOR ".0"

#endif
