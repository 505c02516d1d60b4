/* The kernel's notifications about devices (uevents), reduced to what kind of work they call for.
 */
#ifndef KERNEL_GLUE_BOOT_UEVENT_H
#define KERNEL_GLUE_BOOT_UEVENT_H

#include <stdbool.h>

enum uevent_work {
    UEVENT_MODULES = 1,    /* a device was added that may need a driver */
    UEVENT_LINKS = 2,      /* a device with links or a group in /dev came, went or changed */
    UEVENT_INVENTORY = 4,  /* so did a disk, NIC, sensor, CPU or memory */
    UEVENT_INTERFACES = 8, /* a NIC, bond, VLAN, bridge or tunnel was added */
};

/* A non-blocking socket; -1: none. */
int uevent_open(void);
/* Reads a bounded number of pending events and returns their enum uevent_work bits; all of them if
 * events were lost. Messages that are not the kernel's are dropped unread. */
unsigned uevent_read(int fd);

/* Formatting a disk causes no uevent. Like udev, this non-blocking inotify descriptor notices when
 * a node in /dev is closed after writing. -1: none. */
int uevent_open_writes(void);
/* Reads a bounded number of its events. True: one was of a disk or partition, or some were lost. */
bool uevent_read_writes(int fd);

#endif
