/*
 * Preparing a container: from its specification to a launch plan (drivers/launch/plan.h), in the
 * process that sees the machine. It takes a root, a cgroup and a resolver of mount sources, and
 * knows neither pods nor bundles.
 */
#ifndef DRIVERS_PREPARE_PREPARE_H
#define DRIVERS_PREPARE_PREPARE_H

#include <sys/types.h>

#include "drivers/launch/plan.h"
#include "kernel-glue/abi/mount.h"
#include "lib/port/container.h"

enum { PREPARE_PLAN_BYTES = 3 * 1024 * 1024 };

struct mount_source {
    int fd;        /* O_PATH; becomes the caller's */
    bool of_image; /* an empty directory that stands for what the image has there */
    mode_t type;   /* S_IFDIR ...; 0: its file system is asked */
};
typedef int mount_resolver_fn(void *ctx, const char *source, struct mount_source *ret_source,
                              struct err *err);

struct preparation {
    struct buf plan; /* the owner's; it adds PLAN_FLAGS at the end */
    unsigned flags;  /* enum plan_flag: the owner's, and what follows from the specification */

    /* For prepare_container. */
    int root_fd;   /* a detached mount */
    int cgroup_fd; /* gets the device rules; -1: all devices are open */
    mount_resolver_fn *resolve;
    void *resolve_ctx;
    int users_fd; /* the container's user namespace, or -1 */
    bool map_all; /* every bind mount is id-mapped, without an option */
    /* "ro" and the like hold for the mounts below a source too; "nonrecursive" exempts "ro". */
    bool recursive_options;
    bool keep_read_only;                /* "rw" does not make a read-only source writable */
    enum mount_propagation propagation; /* of bind mounts, before their own option */
    int *mount_fds;                     /* gets the detached mounts; the owner closes them */
    unsigned mount_fd_count, mount_fd_room;
};

/* What each process of a container has: arguments, user, rights, limits, filter. */
int prepare_process(struct preparation *p, const struct container_spec *s,
                    struct err *err) MUST_CHECK;
/* What only the first brings: mounts, devices, masks, and the hooks that run inside. */
int prepare_container(struct preparation *p, const struct container_spec *s,
                      struct err *err) MUST_CHECK;
/* All of the machine's devices, for privileged containers. */
void prepare_host_devices(struct preparation *p);

/* Names that are not known give -E_INVALID. */
int prepare_capabilities(const char *const *names, uint64_t *ret_mask, struct err *err) MUST_CHECK;
/* Of "private", "rslave" ...; MOUNT_KEEP for other words. */
enum mount_propagation prepare_propagation(const char *word);
/* Applies "ro", "noatime" ... to a set of enum mount_attribute. False for an option of the file
 * system. */
bool prepare_attribute(const char *word, unsigned *attributes);
bool prepare_has_option(const struct container_mount *m, const char *option);
/* The mount options that are understood here, not by a file system: separated by spaces. */
void prepare_mount_options(struct buf *out);
/* Of "name=value": spells the name with dots, and tells the namespace (enum process_namespace) that
 * the setting belongs to; 0: the whole machine. */
unsigned prepare_sysctl(char *line);
/* The shim's program, in memory that nothing can write to. */
int prepare_program(int *ret_fd, struct err *err) MUST_CHECK;

/* ---- parts ---- */
int prepare_mount(struct preparation *p, const struct container_mount *m,
                  struct err *err) MUST_CHECK;
int prepare_devices(struct preparation *p, const struct container_spec *s,
                    struct err *err) MUST_CHECK;
/* One field of several u64. */
void prepare_numbers(struct buf *plan, uint8_t tag, const uint64_t *values, size_t count);

#endif
