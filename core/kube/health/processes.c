/* See processes.h. */
#include "kube/health/processes.h"

#include "lib/port/machine_report.h"

const char *health_process_stall(struct str state)
{
    if (str_is(state, REPORT_DISK_WAIT))
        return "does not respond, because it waits for a disk or file server: check those, and the "
               "kernel's log";
    if (str_is(state, REPORT_UNRESPONSIVE))
        return "does not respond: check whether it is stopped, frozen or traced, lacks CPU time, "
               "or cannot write its log";
    return NULL;
}
