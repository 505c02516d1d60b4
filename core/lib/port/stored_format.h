/* The cluster's stored format, for the controllers. lib/release/format_gate.h explains it. */
#ifndef PORT_STORED_FORMAT_H
#define PORT_STORED_FORMAT_H

#include <stdint.h>

/* A node has a number for its own files too: see machine/init/supervisor_state.h. */
#define STORED_FORMAT_FILE_PREFIX "format-"

struct stored_format {
    uint32_t newest; /* that this release can write */
    uint32_t (*current)(void *ctx);
    /* Asks for a higher number; `current` shows what became of it. */
    int (*raise)(void *ctx, uint32_t format);
    void *ctx;
};

#endif
