/*
 * The names by which storage servers know this machine: its iSCSI initiator name, its NVMe host NQN
 * and ID, and what makes its NFSv4 client ID unique. Servers grant access and keep locks by them,
 * so they must be stable, and must differ between machines that have the same host name.
 */
#ifndef DRIVERS_HOST_STORAGE_NAMES_H
#define DRIVERS_HOST_STORAGE_NAMES_H

#include "lib/base/err.h"

/* Writes those files below ROOT/etc that are missing or empty; any other content is the user's.
 * Nothing is synced: the names are derived from the machine ID and the firmware's UUID, so what a
 * power cut loses is written again. */
int storage_names_write(const char *root, const char *machine_id, struct err *err) MUST_CHECK;

#endif
