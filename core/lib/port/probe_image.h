/*
 * The image of the probe pod (node/kubelet/probe_pod.h). It is loaded for each container, and has
 * no name. So no other image can stand in for it, no pull or signature policy applies, and garbage
 * collection may remove it. Its only file is a static program:
 *
 *   /PROBE_PROGRAM TOKEN-FILE SCRATCH-FILE HOST PORT
 *
 * It copies the token to the scratch file and reads it back, resolves HOST and connects to its
 * PORT, unless that is 0. It then exits with 0 and the token as its termination message, or with
 * another `enum probe_exit` and the cause.
 */
#ifndef PORT_PROBE_IMAGE_H
#define PORT_PROBE_IMAGE_H

#include "lib/base/err.h"

#define PROBE_PROGRAM      "keelson-probe"
#define PROBE_MESSAGE_PATH "/dev/termination-log"

enum probe_exit { PROBE_PASSED, PROBE_VOLUME_FAILED, PROBE_LOOKUP_FAILED, PROBE_CONNECT_FAILED };

/* An archive for the runtime's image_load; the descriptor is the caller's. */
int probe_image_open(int *ret_fd, struct err *err) MUST_CHECK;

#endif
