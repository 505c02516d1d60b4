/*
 * Findings are faults of a machine that its owner must hear of even after they have passed.
 *
 *   drivers/host/faults.h --observations--> machine/agent/findings.h --status.findings-->
 * kube/health/findings.h
 *
 * An observation is {reason, source, count, epoch, message}. The reason and the source, such as a
 * disk's serial number, identify it. The count is 0 if all is well. It has become worse if the
 * count has risen, or if it has another epoch, such as a boot ID, in which the count began again.
 * One that has `acknowledged` raises nothing, and acknowledges what it has raised before.
 */
#ifndef PORT_FINDINGS_H
#define PORT_FINDINGS_H

#define FINDING_DISK_WARNING       "DiskWarning"
#define FINDING_IO_ERRORS          "IOErrors"
#define FINDING_FILE_SYSTEM_ERRORS "FileSystemErrors"
#define FINDING_REPAIR             "FileSystemRepaired"
#define FINDING_MIRROR_DEGRADED    "MirrorDegraded"
#define FINDING_KERNEL_PANIC       "KernelPanic"
#define FINDING_UNCLEAN_SHUTDOWN   "UncleanShutdown"
#define FINDING_MACHINE_CHECK      "MachineCheck"
#define FINDING_MEMORY_ERRORS      "MemoryErrors"
#define FINDING_NIC_HANG           "NICHang"
#define FINDING_CONTROLLER_RESET   "ControllerReset"
/* These are only notes, for as long as their count is not 0. */
#define FINDING_POWER_LOSS        "PowerLoss"
#define FINDING_DISKS_NOT_WATCHED "DisksNotWatched"

/* Of a NodeMachine: IDs of findings, separated by commas. */
#define FINDINGS_ANNOTATION "machine.keelson.dev/acknowledge"

enum { FINDINGS_MAX = 64, FINDING_MESSAGE_BYTES = 1024 };

/* What one operation reads. They are separate, because a failing disk can block the later ones. */
enum findings_scan {
    FINDINGS_SCAN_ERRORS,            /* the kernel's log, file system errors, and earlier boots */
    FINDINGS_SCAN_STATE_REPAIRS,     /* lost+found of the data directory */
    FINDINGS_SCAN_DATA_DISK_REPAIRS, /* that of each data disk, which may wake it */
    FINDINGS_SCAN_SMART,
    FINDINGS_SCAN__COUNT,
};

#endif
