/* See lib/port/shared_memory.h. */
#include "lib/port/shared_memory.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

static int map(int fd, size_t size_bytes, int protection, struct shared_memory *ret_memory)
{
    char *p = mmap(NULL, size_bytes, protection, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED)
        return -err_from_errno(errno);
    *ret_memory = (struct shared_memory){p, size_bytes};
    return 0;
}

int shared_memory_create(size_t size_bytes, struct shared_memory *ret_memory, int *ret_fd)
{
    const int fd = memfd_create("responses", MFD_CLOEXEC);
    if (fd < 0)
        return -err_from_errno(errno);
    const int rc = ftruncate(fd, (off_t)size_bytes) < 0
                       ? -err_from_errno(errno)
                       : map(fd, size_bytes, PROT_READ | PROT_WRITE, ret_memory);
    if (rc < 0)
        close(fd);
    else
        *ret_fd = fd;
    return rc;
}

int shared_memory_open(int fd, size_t size_bytes, struct shared_memory *ret_memory)
{
    return map(fd, size_bytes, PROT_READ, ret_memory);
}

void shared_memory_discard(const struct shared_memory *m)
{
    (void)madvise(m->p, m->size_bytes, MADV_REMOVE); /* otherwise the pages stay */
}

void shared_memory_close(struct shared_memory *m)
{
    if (m->p)
        munmap(m->p, m->size_bytes);
    *m = (struct shared_memory){0};
}
