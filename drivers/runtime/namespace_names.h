/* Which pods have a name in /run/netns (drivers/cni/named_namespace.h): those whose shim runs. Pods
 * work without one, so failures are only logged. */
#ifndef DRIVERS_RUNTIME_NAMESPACE_NAMES_H
#define DRIVERS_RUNTIME_NAMESPACE_NAMES_H

#include "drivers/runtime/engine_int.h"

/* Once the pods are recovered: names those that run, and removes the names of others. */
void namespace_names_recover(struct engine *e);
void namespace_names_add(const struct sandbox *p);
void namespace_names_remove(const struct sandbox *p);

#endif
