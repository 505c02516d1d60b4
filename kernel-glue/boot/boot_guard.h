/*
 * What turns a hang into a panic, and so into a restart, while no watchdog device can: the kernel's
 * lockup detectors, which its command line arms, and an alarm in PID 1.
 */
#ifndef KERNEL_GLUE_BOOT_BOOT_GUARD_H
#define KERNEL_GLUE_BOOT_BOOT_GUARD_H

/* This process exits unless one of the next two is called within a minute. */
void boot_guard_start(void);
void boot_guard_feed(void);
/* Also stops the detectors. */
void boot_guard_stop(void);
/* A soft lockup or a blocked task is only logged from now on: slow devices and busy hypervisors
 * cause both. Any root process can call it. */
void boot_guard_stop_detectors(void);

#endif
