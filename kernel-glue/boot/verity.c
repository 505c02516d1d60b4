/* See verity.h, and Documentation/admin-guide/device-mapper/verity.rst of Linux. */
#include "kernel-glue/boot/verity.h"

#include <fcntl.h>
#include <linux/dm-ioctl.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "kernel-glue/abi/loop_device.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/str_buffer.h"

enum { BLOCK = 4096, DEVICE_PATH = 32 };

struct request {
    struct dm_ioctl head;
    struct dm_target_spec target;
    char parameters[256];
};

static void close_open(const int *fd)
{
    if (*fd >= 0)
        close(*fd);
}
#define CLOSED_AT_END __attribute__((cleanup(close_open)))

static int attach_loop(const char *path, char ret_device[DEVICE_PATH], int *ret_fd, struct err *err)
{
    CLOSED_AT_END int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return err_set_errno(err, "%s", path);
    if (loop_device_open_read_only(file, BLOCK, ret_device, ret_fd) < 0)
        return err_set_errno(err, "no loop device for %s", path);
    return 0;
}

static struct request request_for(const char *name, uint32_t flags)
{
    struct request r = {.head = {.version = {DM_VERSION_MAJOR},
                                 .data_size = sizeof r,
                                 .data_start = offsetof(struct request, target),
                                 .flags = flags}};
    STR_MUST_FORMAT(r.head.name, sizeof r.head.name, "%s", name);
    return r;
}

static void remove_when_unused(int control, const char *name)
{
    struct request r = request_for(name, DM_DEFERRED_REMOVE);
    ioctl(control, DM_DEV_REMOVE, &r); /* fails if there is none */
}

static int map(int control, const struct verity_image *image, const char *loop,
               char ret_device[DEVICE_PATH], struct err *err)
{
    struct request create = request_for(image->name, DM_READONLY_FLAG), load = create,
                   resume = create;
    unsigned long long blocks = image->data_blocks;
    load.head.target_count = 1;
    load.target =
        (struct dm_target_spec){.length = blocks * (BLOCK / 512), .target_type = "verity"};
    STR_MUST_FORMAT(load.parameters, sizeof load.parameters, "1 %s %s %d %d %llu %llu sha256 %s -",
                    loop, loop, BLOCK, BLOCK, blocks, blocks, image->root_hash);
    if (ioctl(control, DM_DEV_CREATE, &create) < 0 || ioctl(control, DM_TABLE_LOAD, &load) < 0 ||
        ioctl(control, DM_DEV_SUSPEND, &resume) < 0)
        return err_set_errno(err, "dm-verity");
    snprintf(ret_device, DEVICE_PATH, "/dev/dm-%u", minor(create.head.dev));
    return 0;
}

int verity_mount(const struct verity_image *image, const char *type, const char *where,
                 struct err *err)
{
    char loop[DEVICE_PATH], device[DEVICE_PATH];
    CLOSED_AT_END int loop_fd = -1;
    int rc = attach_loop(image->path, loop, &loop_fd, err);
    if (rc < 0)
        return rc;
    CLOSED_AT_END int control = open("/dev/mapper/control", O_RDWR | O_CLOEXEC);
    if (control < 0)
        return err_set_errno(err, "/dev/mapper/control");
    remove_when_unused(control, image->name);
    rc = map(control, image, loop, device, err);
    if (rc == 0)
        rc = disks_mount(device, type, where, true, NULL, err);
    remove_when_unused(control, image->name);
    return rc;
}
