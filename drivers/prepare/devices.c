/* Device nodes of a container beyond the standard ones, and which it may use. See prepare.h. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/prepare/prepare.h"
#include "kernel-glue/abi/device_filter.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/str_buffer.h"

enum { HOST_DEPTH = 3 };

static void put_device(struct buf *plan, const struct container_device *d)
{
    uint64_t v[6] = {
        (uint64_t)d->type, (uint64_t)d->major, (uint64_t)d->minor, d->mode, d->uid, d->gid};
    field_put_cstr(plan, PLAN_DEVICE, d->path);
    prepare_numbers(plan, PLAN_DEVICE_NUMBERS, v, 6);
}

static int filter(int cgroup_fd, const struct container_spec *s, struct err *err)
{
    enum { ANY = CONTAINER_ANY_ACCESS };
    /* Making any node; null, zero, full, random, urandom, tty, ptmx, tun and the terminals: as in
     * runc. Creating an interface through tun needs CAP_NET_ADMIN. */
    static const struct container_device_rule standard[] = {{true, 'a', -1, -1, CONTAINER_MKNOD},
                                                            {true, 'c', 1, 3, ANY},
                                                            {true, 'c', 1, 5, ANY},
                                                            {true, 'c', 1, 7, ANY},
                                                            {true, 'c', 1, 8, ANY},
                                                            {true, 'c', 1, 9, ANY},
                                                            {true, 'c', 5, 0, ANY},
                                                            {true, 'c', 5, 2, ANY},
                                                            {true, 'c', 10, 200, ANY},
                                                            {true, 'c', 136, -1, ANY}};
    size_t n = 0,
           room = s->device_count + s->device_rule_count + sizeof standard / sizeof standard[0];
    struct container_device_rule *rules CLEANUP_FREE = mem_calloc(room, sizeof *rules);
    if (!rules)
        return err_set(err, E_NOMEM, "out of memory");
    /* Without any rule, a container may use the devices that it is given. */
    for (const struct container_device *d = s->devices; d < s->devices + s->device_count; d++)
        if (!s->device_rule_count && d->type != 'p')
            rules[n++] = (struct container_device_rule){true, d->type, d->major, d->minor, ANY};
    for (size_t i = 0; i < s->device_rule_count; i++)
        rules[n++] = s->device_rules[i];
    for (size_t i = 0; i < sizeof standard / sizeof standard[0]; i++)
        rules[n++] = standard[i];
    return device_filter_attach(cgroup_fd, rules, n, err);
}

int prepare_devices(struct preparation *p, const struct container_spec *s, struct err *err)
{
    for (size_t i = 0; i < s->device_count; i++)
        put_device(&p->plan, &s->devices[i]);
    /* The root of a user namespace can load no filter, and can make no node either. */
    return p->cgroup_fd >= 0 && process_is_real_root() ? filter(p->cgroup_fd, s, err) : 0;
}

/* Terminals and the container's own mounts stay the container's. */
static bool left_out(const char *path)
{
    static const char *const names[] = {"/dev/pts",     "/dev/shm",  "/dev/mqueue",
                                        "/dev/console", "/dev/ptmx", "/dev/fd"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (cstr_eq(path, names[i]))
            return true;
    return false;
}

static void walk(struct buf *plan, int fd, const char *path, int depth)
{
    char full[(HOST_DEPTH + 2) * (NAME_MAX + 1)];
    DIR *d = fdopendir(fd);
    struct dirent *e;
    struct stat st;
    while (d && (e = readdir(d))) {
        if (e->d_name[0] == '.' || !str_format(full, sizeof full, "%s/%s", path, e->d_name) ||
            left_out(full) || fstatat(fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0)
            continue;
        if (S_ISDIR(st.st_mode) && depth < HOST_DEPTH) {
            int child = openat(fd, e->d_name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
            if (child >= 0)
                walk(plan, child, full, depth + 1);
        } else if (S_ISCHR(st.st_mode) || S_ISBLK(st.st_mode)) {
            struct container_device one = {full,
                                           S_ISCHR(st.st_mode) ? 'c' : 'b',
                                           major(st.st_rdev),
                                           minor(st.st_rdev),
                                           st.st_mode & 0777,
                                           st.st_uid,
                                           st.st_gid};
            put_device(plan, &one);
        }
    }
    if (d)
        closedir(d);
    else
        close(fd);
}

void prepare_host_devices(struct preparation *p)
{
    int fd = open("/dev", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0)
        walk(&p->plan, fd, "/dev", 0);
}
