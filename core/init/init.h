/*
 * Process 1 of the appliance. Boot, each step as soon as its needs are met:
 *
 *   mounts, limits, sockets
 *     +- NIC drivers, modules of pods ........ init_devices.h
 *     +- the boot disk ....................... init_storage.h
 *          +- the state partition -> the system image -> all other drivers
 *          +- keelson.yaml ................... init_config.h
 *   configuration           -> lease -> addresses (init_network.h)
 *   configuration and state -> keys, journal
 *     and an address        -> control, front, node (which waits for runtime), dns
 *   the system image        -> runtime
 *
 * Then it supervises, feeds the watchdog, draws the console, and ends the machine in order.
 */
#ifndef INIT_INIT_H
#define INIT_INIT_H

_Noreturn void init_main(void);

#endif
