/* Signal names and default security settings, shared by pod containers and OCI bundle containers.
 */
#ifndef PORT_CONTAINER_NAMES_H
#define PORT_CONTAINER_NAMES_H

#include "lib/base/arena.h"

#define APPARMOR_DEFAULT "keelson-default" /* the profile that RuntimeDefault means */

/* What of the kernel a container does not see, or not write, unless it asks. NULL-terminated. */
extern const char *const container_masked_paths[], *const container_read_only_paths[];

/* Of "15", "TERM", "sigterm", "SIGRTMIN+3"; -1 for what is no signal. */
int container_signal(struct str name);
/* As Kubernetes spells it; NULL: out of memory. */
const char *container_signal_name(struct arena *a, int number);

#endif
