/*
 * The terminals that a person may be watching: the monitor and every other console of the kernel
 * (serial ports, hypervisor consoles). /dev/console is only one of them, and may be a serial port
 * that does not exist. Nothing here allocates or blocks.
 */
#ifndef KERNEL_GLUE_BOOT_TERMINALS_H
#define KERNEL_GLUE_BOOT_TERMINALS_H

#include <stddef.h>

enum { TERMINALS_MAX = 4, TERMINAL_NAME_BYTES = 16 };

/* Writes their names below /dev and returns how many there are. The first is always the monitor.
 * A console can appear later in the boot, when its driver has found the device. */
size_t terminals_list(char ret_names[TERMINALS_MAX][TERMINAL_NAME_BYTES]);

/* Opens a terminal for non-blocking writes. Keys pressed on it are not echoed and do not stop
 * output. Returns -1 if it cannot be opened or has no hardware behind it. */
int terminal_open(const char *name);

/* Returns 0 if the terminal does not know its width. */
size_t terminal_columns(int fd);

#endif
