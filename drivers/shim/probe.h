/* The program of lib/port/probe_image.h. It shares the shim's executable to save space. */
#ifndef DRIVERS_SHIM_PROBE_H
#define DRIVERS_SHIM_PROBE_H

#include "lib/port/probe_image.h"

/* Returns the exit code. */
int probe_main(const char *token_path, const char *scratch_path, const char *host,
               const char *port);

#endif
