/*
 * Keeps status.findings (kube/health/findings.h), for hardware.c. The list is also in a file, so it
 * survives a reboot if either the API or the node's disk can be written.
 *
 * All scans run at the start. After that, errors are read when the fingerprint of the hardware's
 * scan changes, a data disk's lost+found when the data disks change, SMART when the fixed disks
 * change, and all but the second once in FINDINGS_INTERVAL_MS.
 */
#ifndef MACHINE_FINDINGS_H
#define MACHINE_FINDINGS_H

#include "lib/base/map.h"
#include "machine/agent/agent.h"

enum { FINDINGS_INTERVAL_MS = 60 * 60 * 1000 };

struct findings {
    struct machine_agent *agent;
    struct buf list; /* as JSON */
    bool merged;     /* with the API's copy, which is not overwritten before */
    bool unsaved;
    struct map fixed_disks; /* the names whose latest disk was neither removable nor remote */
    unsigned due;           /* 1 << findings_scan */
    unsigned failing;       /* the same */
    unsigned incomplete;    /* the same: they have left out a disk */
    int running;            /* a findings_scan, or -1 */
    int64_t fingerprint, routine_ms;
    uint64_t data_disks_hash, disks_hash;
};

void findings_init(struct findings *f, struct machine_agent *agent);
void findings_done(struct findings *f);
/* fingerprint: faultsFingerprint of the hardware's scan, or NULL. */
void findings_sample(struct findings *f, const struct json *fingerprint);
void findings_sync(struct findings *f, const struct json *machine);

#endif
