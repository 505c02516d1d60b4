/* The machine's device nodes, as the OCI runtime specification describes them. drivers/file
 * implements it. */
#ifndef PORT_DEVICE_NODE_H
#define PORT_DEVICE_NODE_H

#include <stdint.h>

#include "lib/base/err.h"

struct device_node {
    const char *type; /* "c", "b" or "p" */
    int64_t major, minor;
    uint32_t mode, uid, gid;
};

/* Follows symbolic links. -E_INVALID: it is another kind of file. */
int device_node_read(const char *path, struct device_node *ret_node, struct err *err) MUST_CHECK;

#endif
