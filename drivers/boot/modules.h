/*
 * Loads kernel modules with kmod's modprobe: by name, and for devices by their modalias. The kernel
 * runs the same modprobe for whatever else it needs. With a kernel without modules all succeeds.
 */
#ifndef DRIVERS_BOOT_MODULES_H
#define DRIVERS_BOOT_MODULES_H

#include "lib/base/buf.h"

#define PCI_CLASS_STORAGE  "0x01"
#define PCI_CLASS_ETHERNET "0x0200"

/* names ends with NULL. */
int modules_load(const char *const *names, struct err *err) MUST_CHECK;
/* name: as of module_name. */
bool modules_is_loaded(const char *name);
/* Loads the drivers of one PCI device, given by its directory in /sys, and of what is behind it. */
int modules_load_for_pci_device(const char *dir, struct err *err) MUST_CHECK;
/* Loads the drivers of all devices, and of those that appear as a result. A modalias is tried
 * once, since a driver that fails may announce a device each time. */
int modules_load_for_all_devices(struct err *err) MUST_CHECK;
/* Other modules have become available: every modalias is tried again. */
void modules_forget_tried(void);
/* Creates the device nodes, such as /dev/net/tun, whose first use loads their module. */
int modules_create_static_nodes(struct err *err) MUST_CHECK;
/* Appends a space and the name of each module of the image that drives a device, or has another
 * user than a module. root: what precedes /sys and /lib. */
void modules_list_in_use(const char *root, struct buf *out);

#endif
