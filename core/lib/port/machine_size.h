/* What the defaults of a configuration depend on. Implemented by kernel-glue/abi; opens no file. */
#ifndef PORT_MACHINE_SIZE_H
#define PORT_MACHINE_SIZE_H

#include <stdint.h>

struct machine_size { /* 0: unknown */
    unsigned cpus;    /* online */
    uint64_t memory_bytes;
};

struct machine_size machine_size_read(void);

#endif
