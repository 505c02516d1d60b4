/* A role's directory that keeps nothing, unless a test has a better one. */
#include "port/file.h"

__attribute__((weak)) int file_read(int at_fd, const char *path, char *buffer, size_t size,
                                    size_t *ret_n, struct err *err)
{
    (void)at_fd, (void)buffer, (void)size, (void)ret_n;
    return err_set(err, E_NOT_FOUND, "%s", path);
}

__attribute__((weak)) int file_write_atomic(int at_fd, const char *path, struct str content,
                                            mode_t mode, struct err *err)
{
    (void)at_fd, (void)content, (void)mode;
    return err_set(err, E_NO_SPACE, "%s", path);
}
