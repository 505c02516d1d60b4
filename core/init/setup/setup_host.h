/*
 * The setup step `host STATE NAME [DHCP-NAME]`: settles the machine's identity
 * (drivers/host/identity.h) and, unless that is provisional, mounts its writable directories
 * (drivers/host/host_paths.h). NAME is that of keelson.yaml or "". May be run again.
 */
#ifndef INIT_SETUP_SETUP_HOST_H
#define INIT_SETUP_SETUP_HOST_H

#include "init/setup/setup.h"

enum { /* fields of the result */
       TAG_HOST_NODE_NAME = TAG_STEP_FIRST,
       TAG_HOST_PROVISIONAL,
       TAG_HOST_PATHS_ERROR, /* text, "" if all directories are mounted */
};

int setup_host(struct setup *s, struct err *err) MUST_CHECK;

#endif
