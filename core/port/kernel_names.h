/* Names of sysctls and kernel modules, as `kernel:` in keelson.yaml has them. */
#ifndef PORT_KERNEL_NAMES_H
#define PORT_KERNEL_NAMES_H

#include "base/str.h"

#define SYSCTL_DIR "/proc/sys/"

enum { SYSCTL_PATH_BYTES = 264, MODULE_NAME_BYTES = 56 };

/* The file of a sysctl. As in sysctl.d(5), dots and slashes change places unless the first
 * separator is a slash. False: the name is malformed, or leads out of SYSCTL_DIR. */
bool sysctl_path(struct str name, char ret_path[SYSCTL_PATH_BYTES]);
/* The kernel's spelling, with '_' for '-'. False: the name is malformed. */
bool module_name(struct str name, char ret_name[MODULE_NAME_BYTES]);

#endif
