/* See bounds.h. */
#ifndef CHECKED_UNISTD_H
#define CHECKED_UNISTD_H

#include <unistd.h>

#include "bounds.h"

CHECKED_ORIGINAL(read);
CHECKED_FUNCTION ssize_t read(int fd, void *to, size_t n)
{
    CHECKED_BYTES(to, n);
    return unchecked_read(fd, to, n);
}

CHECKED_ORIGINAL(pread);
CHECKED_FUNCTION ssize_t pread(int fd, void *to, size_t n, off_t at)
{
    CHECKED_BYTES(to, n);
    return unchecked_pread(fd, to, n, at);
}

CHECKED_ORIGINAL(write);
CHECKED_FUNCTION ssize_t write(int fd, const void *from, size_t n)
{
    CHECKED_BYTES(from, n);
    return unchecked_write(fd, from, n);
}

CHECKED_ORIGINAL(readlink);
CHECKED_FUNCTION ssize_t readlink(const char *path, char *to, size_t n)
{
    CHECKED_STRING(to, n);
    return unchecked_readlink(path, to, n);
}

CHECKED_ORIGINAL(readlinkat);
CHECKED_FUNCTION ssize_t readlinkat(int dir, const char *path, char *to, size_t n)
{
    CHECKED_STRING(to, n);
    return unchecked_readlinkat(dir, path, to, n);
}

CHECKED_ORIGINAL(getcwd);
CHECKED_FUNCTION char *getcwd(char *to, size_t n)
{
    CHECKED_STRING(to, n);
    return unchecked_getcwd(to, n);
}

#endif
