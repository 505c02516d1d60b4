/*
 * The program of the probe pod's container (node/probe_pod.h):
 *
 *   PROBE_PROGRAM TOKEN-FILE SCRATCH-FILE HOST
 *
 * It copies the token to the scratch file and reads it back, resolves HOST and connects to its
 * port 443. It then exits with 0 and the token as its termination message, or with 1 and the cause.
 */
#ifndef PORT_PROBE_PROGRAM_H
#define PORT_PROBE_PROGRAM_H

#include "base/str.h"

#define PROBE_PROGRAM      "keelson-probe"
#define PROBE_MESSAGE_PATH "/dev/termination-log"

/* A static executable for this architecture, which acts as above when run as /PROBE_PROGRAM. */
struct str probe_program(void);

#endif
