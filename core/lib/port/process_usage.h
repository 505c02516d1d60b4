/* What this process itself uses. Implemented by kernel-glue/abi. */
#ifndef PORT_PROCESS_USAGE_H
#define PORT_PROCESS_USAGE_H

#include <stdint.h>

/* Opened before the process is confined, so that it needs no access to /proc afterwards. It holds
 * no directory, which would lead out of the process's root. */
struct process_usage_source {
    int status_fd; /* -1: not available */
    int64_t max_fds, max_virtual_bytes;
};

struct process_usage { /* -1: unknown, or unlimited */
    int64_t cpu_ns, resident_bytes, virtual_bytes, max_virtual_bytes, open_fds, max_fds;
};

/* The descriptor stays open for the life of the process. */
void process_usage_open(struct process_usage_source *ret_source);
/* source may be NULL: only the CPU time is known then. */
void process_usage_read(const struct process_usage_source *source, struct process_usage *ret_usage);

#endif
