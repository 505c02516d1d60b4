/* The wording for a process that does not respond and is not restarted. */
#ifndef HEALTH_PROCESSES_H
#define HEALTH_PROCESSES_H

#include "lib/base/str.h"

/* state: of a process_report or of status.processes. Returns the text that follows the process's
 * name, or NULL if the state is another one. */
const char *health_process_stall(struct str state);

#endif
