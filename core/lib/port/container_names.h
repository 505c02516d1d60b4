/* Signal names, log directories and default security settings of containers. */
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

enum { POD_LOG_DIR_BYTES = 256 }; /* a file name */
/* "<namespace>_<name>_<uid>", below logs/pods. What does not fit is cut from the name, so the UID,
 * which makes it unique, stays whole. Returns ret_name. */
const char *pod_log_dir(const char *namespace, const char *name, const char *uid,
                        char ret_name[POD_LOG_DIR_BYTES]);

#endif
