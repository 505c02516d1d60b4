/* Small devices of the machine: watchdog, random seed, power button, network cards. */
#ifndef KERNEL_GLUE_BOOT_MACHINE_H
#define KERNEL_GLUE_BOOT_MACHINE_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

enum watchdog_kind { WATCHDOG_FIRST, WATCHDOG_HARDWARE, WATCHDOG_SOFTWARE };
/* A watchdog, armed with this timeout; -1: none. */
int machine_watchdog_open(enum watchdog_kind kind, int timeout_s);
void machine_watchdog_feed(int fd);
/* Sets the longest timeout up to max_s that the device accepts, and feeds it. */
void machine_watchdog_extend(int fd, int max_s);
void machine_watchdog_disarm(int fd); /* and closes */

/* A TPM 2.0: a device as /dev/tpmrm0, or the stream socket of one that is a program. -1, with errno. */
int machine_tpm_open(const char *path);

/* Bytes into the kernel's pool, counted as entropy. */
int machine_entropy_add(const void *p, unsigned n, struct err *err) MUST_CHECK;

/* Brings every wired NIC up, so that links are negotiated while the boot disk is being found. */
void machine_cards_up(void);

#endif
