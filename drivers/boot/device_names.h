/* The persistent names that udev gives disks and USB serial ports, from their directories in /sys.
 */
#ifndef DRIVERS_BOOT_DEVICE_NAMES_H
#define DRIVERS_BOOT_DEVICE_NAMES_H

#include "lib/base/arena.h"
#include "lib/base/str.h"

enum { DEVICE_IDS_MAX = 4 };

struct device_names {
    const char *ids[DEVICE_IDS_MAX + 1];       /* for by-id; ends with NULL */
    const char *path;                          /* for by-path; or NULL */
    const char *vendor, *model, *serial, *wwn; /* of a disk; NULL or empty: unknown */
};

/* dir is resolved: /sys/devices/... The names live in the arena and contain no '/'. */
struct device_names device_names_of_disk(struct arena *a, const char *dir);
struct device_names device_names_of_serial_port(struct arena *a, const char *dir);
/* The start of a by-path name: the PCI device, and any USB port. NULL if it has none. */
const char *device_names_path(struct arena *a, const char *dir);
/* A label as a file name: unsafe bytes become \xNN. NULL if it is empty. */
const char *device_names_escape(struct arena *a, struct str label);

#endif
