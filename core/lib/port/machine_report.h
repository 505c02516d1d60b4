/* What the supervisor knows about its machine. lib/ipc/machine_report.h transports it. */
#ifndef PORT_MACHINE_REPORT_H
#define PORT_MACHINE_REPORT_H

#include "lib/base/str.h"

enum { REPORT_PROCESSES_MAX = 32, REPORT_PROBLEMS_BYTES = 600, REPORT_POOLS_BYTES = 768 };

/* States of a process that has long not responded, and is not restarted (lib/loop/liveness.h). */
#define REPORT_DISK_WAIT    "DiskWait"
#define REPORT_UNRESPONSIVE "Unresponsive"

/* The strings are views of the message. */
struct machine_report {
    struct process_report {
        struct str name, state;
        uint64_t restarts;
        struct str last_error; /* empty: it has not failed since the boot */
        uint64_t last_error_s; /* Unix time */
        bool late;             /* it has missed a ping */
        struct str pools;      /* its notes; see lib/net/pool_notes.h */
        bool was_stuck;        /* its last failure: it was killed for that */
    } processes[REPORT_PROCESSES_MAX];
    size_t process_count;
    struct str clock_source;     /* the NTP server; empty: none has responded, or this is a host */
    int64_t clock_offset_ns;     /* at its last response; positive: the clock was behind */
    uint64_t device_changes;     /* grows when hardware is added or removed; 0 on a host */
    bool removed;                /* the cluster has removed this node's member of the datastore */
    struct str network_problems; /* as on the appliance's console; empty: none */
};

#endif
