/* Memory that one process writes and another reads. drivers/file implements it. */
#ifndef PORT_SHARED_MEMORY_H
#define PORT_SHARED_MEMORY_H

#include <stddef.h>

#include "lib/base/err.h"

struct shared_memory {
    char *p; /* NULL: none */
    size_t size_bytes;
};

/* Writable, and without pages until they are written. The descriptor is the caller's, for the
 * reader. */
int shared_memory_create(size_t size_bytes, struct shared_memory *ret_memory,
                         int *ret_fd) MUST_CHECK;
/* Read-only. The descriptor stays the caller's. */
int shared_memory_open(int fd, size_t size_bytes, struct shared_memory *ret_memory) MUST_CHECK;
/* For the writer: frees the pages, so that both processes read zeros. */
void shared_memory_discard(const struct shared_memory *m);
void shared_memory_close(struct shared_memory *m); /* accepts none, and leaves none */

#endif
