/* See loop_device.h. */
#include "kernel-glue/abi/loop_device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/loop.h>
#include <sys/ioctl.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

const char *loop_device_path(unsigned number, char ret_path[LOOP_DEVICE_PATH_BYTES])
{
    STR_MUST_FORMAT(ret_path, LOOP_DEVICE_PATH_BYTES, "/dev/loop%u", number);
    return ret_path;
}

static int failure(void)
{
    return errno == EBUSY ? -E_BUSY : -err_from_errno(errno);
}

static int request(const char *path, int code, unsigned long argument, int harmless_errno)
{
    CLEANUP_FD const int fd = open(path, O_RDWR | O_CLOEXEC);
    return fd >= 0 && (ioctl(fd, code, argument) >= 0 || errno == harmless_errno) ? 0 : failure();
}

static int set_queue(unsigned number, const char *name, const char *value)
{
    char path[64];
    STR_MUST_FORMAT(path, sizeof path, "/sys/block/loop%u/queue/%s", number, name);
    return file_put(path, value, NULL);
}

int loop_device_open(unsigned number, int file_fd, int *ret_fd)
{
    const struct loop_config config = {.fd = (unsigned)file_fd,
                                       .block_size = LOOP_DEVICE_BLOCK_BYTES,
                                       .info.lo_flags = LO_FLAGS_DIRECT_IO | LO_FLAGS_AUTOCLEAR};
    char path[LOOP_DEVICE_PATH_BYTES];
    int rc = path_make_synchronous(file_fd);
    if (rc < 0 || (rc = request("/dev/loop-control", LOOP_CTL_ADD, number, EEXIST)) < 0)
        return rc;
    const int fd = open(loop_device_path(number, path), O_RDWR | O_DIRECT | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, LOOP_CONFIGURE, &config) < 0 ||
        set_queue(number, "discard_max_bytes", "0") < 0 ||
        set_queue(number, "write_cache", "write through") < 0) {
        path_close(&fd);
        return failure();
    }
    *ret_fd = fd;
    return 0;
}

int loop_device_open_read_only(int file_fd, unsigned block_bytes,
                               char ret_path[LOOP_DEVICE_PATH_BYTES], int *ret_fd)
{
    const struct loop_config config = {.fd = (unsigned)file_fd,
                                       .block_size = block_bytes,
                                       .info.lo_flags = LO_FLAGS_READ_ONLY | LO_FLAGS_AUTOCLEAR |
                                                        LO_FLAGS_DIRECT_IO};
    CLEANUP_FD const int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
    const int number = control < 0 ? -1 : ioctl(control, LOOP_CTL_GET_FREE);
    if (number < 0)
        return failure();
    const int fd = open(loop_device_path((unsigned)number, ret_path), O_RDONLY | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, LOOP_CONFIGURE, &config) < 0) {
        path_close(&fd);
        return failure();
    }
    *ret_fd = fd;
    return 0;
}

int loop_device_grow(unsigned number)
{
    char path[LOOP_DEVICE_PATH_BYTES];
    return request(loop_device_path(number, path), LOOP_SET_CAPACITY, 0, 0);
}

/* No block fits into one sector. A limit of 0 would mean none. */
int loop_device_disable(unsigned number)
{
    const struct loop_info64 info = {.lo_flags = LO_FLAGS_AUTOCLEAR, .lo_sizelimit = 512};
    char path[LOOP_DEVICE_PATH_BYTES];
    const int rc =
        request(loop_device_path(number, path), LOOP_SET_STATUS64, (unsigned long)&info, 0);
    return rc < 0 && errno == ENXIO ? 0 : rc;
}

int loop_device_remove(unsigned number)
{
    return request("/dev/loop-control", LOOP_CTL_REMOVE, number, ENODEV);
}
