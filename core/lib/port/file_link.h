/* Symbolic links of the machine's own. drivers/file implements it. */
#ifndef PORT_FILE_LINK_H
#define PORT_FILE_LINK_H

#include <stdbool.h>

#include "lib/base/err.h"

/* A link that is right already is not touched, so several processes may call it at once.
 * -E_EXISTS: the name is that of a file, or without `replace` of another link. */
int file_set_link(int dir_fd, const char *name, const char *target, bool replace,
                  struct err *err) MUST_CHECK;

#endif
