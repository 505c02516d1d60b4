/* Handlers for hardware and power. See operations.h. */
#ifndef INIT_OPERATIONS_MACHINE_H
#define INIT_OPERATIONS_MACHINE_H

#include "machine/init/operations/operations.h"

/* No arguments. Result: bootTime, hardware, disks and interfaces as in a NodeMachine's status, the
 * booleans clockSynchronized and hasSensors, and the number faultsFingerprint. */
int operation_hardware(struct operation_call *call, struct err *err) MUST_CHECK;
/* The same, with hardware.tpm, and the disks of setup_install_list_disks. */
int operation_install_hardware(struct operation_call *call, struct err *err) MUST_CHECK;
/* No arguments. Result: temperatures, as in the status. A sensor can block it. */
int operation_temperatures(struct operation_call *call, struct err *err) MUST_CHECK;
/* Argument: scan, an enum findings_scan. Result: observations (lib/port/findings.h), and incomplete
 * if some disk could not be read. */
int operation_faults(struct operation_call *call, struct err *err) MUST_CHECK;
/* Marks the disk to be erased at the next boot; then PID 1 reboots. Argument: keepConfiguration. */
int operation_reset(struct operation_call *call, struct err *err) MUST_CHECK;
/* Reboot and shutdown. No arguments and no result: PID 1 acts once the caller has the response. */
int operation_shut_down(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
