/*
 * Process 1 of the appliance. It mounts the kernel's file systems, supervises the other processes,
 * draws the console, and executes what the state machine of boot/boot.h decides.
 */
#ifndef INIT_INIT_H
#define INIT_INIT_H

_Noreturn void init_main(void);

#endif
