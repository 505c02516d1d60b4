/*
 * A machine's hardware, read from sysfs and procfs, in the form of a NodeMachine's status. What a
 * machine does not have or does not say is left out. Text from firmware and devices is cut to
 * INVENTORY_TEXT_MAX_BYTES and has no control characters. Out of memory shows in the arena.
 *
 * `root` is the directory that holds sys and proc: "" on a real machine. It must be a resolved
 * path.
 */
#ifndef DRIVERS_HOST_INVENTORY_H
#define DRIVERS_HOST_INVENTORY_H

#include <sys/types.h>

#include "lib/codec/json.h"

enum { INVENTORY_TEXT_MAX_BYTES = 128, INVENTORY_DEVICES_MAX = 256, INVENTORY_SENSORS_MAX = 64 };

/* Serial number and UUID are readable only by root. */
struct json *inventory_hardware(struct arena *a, const char *root);
/* Without loop, RAM and mapped devices, and without empty drives. system: the device of the data
 * directory. */
struct json *inventory_disks(struct arena *a, const char *root, dev_t system);
struct json *inventory_interfaces(struct arena *a, const char *root);
bool inventory_has_sensors(struct arena *a, const char *root);
/* Without the sensors of single CPU cores and of suspended devices. Can block. */
struct json *inventory_temperatures(struct arena *a, const char *root);

#endif
