/*
 * A random number that stays with a node's disk, in the file `disk-id` of the role `node`. The
 * kubelet puts it on its Lease, which no other node can read. A Lease of another name with the same
 * number is thus the same machine after a rename (controlplane/controllers/nodes/node_rename.c).
 */
#ifndef JOIN_DISK_ID_H
#define JOIN_DISK_ID_H

#include <stdbool.h>

enum { DISK_ID_DIGITS = 32 };

/* Reads it, or creates it. "" if it cannot be stored, which is logged. True: it was there. */
bool disk_id_load(int dir_fd, char ret_id[DISK_ID_DIGITS + 1]);

#endif
