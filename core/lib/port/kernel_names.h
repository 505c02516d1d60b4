/* Sysctls, kernel modules and kernel arguments, as `kernel:` in keelson.yaml has them. */
#ifndef PORT_KERNEL_NAMES_H
#define PORT_KERNEL_NAMES_H

#include "lib/base/str.h"

#define SYSCTL_DIR                  "/proc/sys/"
#define KERNEL_ARGUMENTS_LIMIT_TEXT "at most 1,024 bytes of kernel arguments"

enum { SYSCTL_PATH_BYTES = 264, MODULE_NAME_BYTES = 56, KERNEL_ARGUMENTS_BYTES = 1024 };

/* The file of a sysctl. As in sysctl.d(5), dots and slashes change places unless the first
 * separator is a slash. False: the name is malformed, or leads out of SYSCTL_DIR. */
bool sysctl_path(struct str name, char ret_path[SYSCTL_PATH_BYTES]);
/* The kernel's spelling, with '_' for '-'. False: the name is malformed. */
bool module_name(struct str name, char ret_name[MODULE_NAME_BYTES]);
/* text: arguments, separated by spaces. NULL if they are allowed, or else what is expected. */
const char *kernel_arguments_check(struct str text);

#endif
