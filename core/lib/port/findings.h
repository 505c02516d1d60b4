/*
 * Findings are faults of a machine that its owner must hear of even after they have passed.
 *
 *   drivers/host/faults.h --observations--> machine/agent/findings.h --status.findings-->
 * kube/health/findings.h
 *
 * An observation is {reason, source, count, epoch, message}. The reason and the source, such as a
 * disk's serial number, identify it. The count is 0 if all is well. It has become worse if the
 * count has risen, or if it has another epoch, such as a boot ID, in which the count began again.
 */
#ifndef PORT_FINDINGS_H
#define PORT_FINDINGS_H

#define FINDING_DISK_WARNING       "DiskWarning"
#define FINDING_IO_ERRORS          "IOErrors"
#define FINDING_FILE_SYSTEM_ERRORS "FileSystemErrors"
#define FINDING_REPAIR             "FileSystemRepaired"
#define FINDING_KERNEL_PANIC       "KernelPanic"

/* Of a NodeMachine: IDs of findings, separated by commas. */
#define FINDINGS_ANNOTATION "machine.keelson.dev/acknowledge"

enum { FINDINGS_MAX = 64, FINDING_MESSAGE_BYTES = 1024 };

/* What one operation reads. They are separate, because a failing disk can block the later ones. */
enum findings_scan {
    FINDINGS_SCAN_ERRORS,            /* I/O errors, file system errors and panics */
    FINDINGS_SCAN_STATE_REPAIRS,     /* lost+found of the data directory */
    FINDINGS_SCAN_DATA_DISK_REPAIRS, /* that of each data disk, which may wake it */
    FINDINGS_SCAN_SMART,
    FINDINGS_SCAN__COUNT,
};

#endif
