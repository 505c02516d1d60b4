/* Namespaces of a new process: which to create, which to join, and which settings they permit. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/prepare/user_namespace.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/str_buffer.h"

/* In the order of joining: in a user namespace the rights over the others are gone. */
static const struct kind {
    const char *type, *file;
    unsigned flag;
} kinds[] = {{"ipc", "ipc", PROCESS_NEW_IPC},     {"uts", "uts", PROCESS_NEW_UTS},
             {"network", "net", PROCESS_NEW_NET}, {"pid", "pid", PROCESS_NEW_PID},
             {"time", "time", PROCESS_NEW_TIME},  {"cgroup", "cgroup", PROCESS_NEW_CGROUP},
             {"mount", "mnt", PROCESS_NEW_MOUNT}, {"user", "user", PROCESS_NEW_USER}};
enum { KINDS = sizeof kinds / sizeof kinds[0] };

static bool is_ours(const struct kind *k, int fd)
{
    char path[32];
    struct stat ours, it;
    STR_MUST_FORMAT(path, sizeof path, "/proc/self/ns/%s", k->file);
    return stat(path, &ours) == 0 && fstat(fd, &it) == 0 && ours.st_ino == it.st_ino;
}

static int open_path(const struct kind *k, const char *path, int *ret_fd, struct err *err)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "%s namespace %s", k->type, path);
    if (!process_namespace_is(fd, k->flag))
        return err_set(err, E_INVALID, "linux.namespaces: %s is not a %s namespace", path, k->type);
    *ret_fd = fd;
    return 0;
}

/* Who is not root can mount and join only from within the container's user namespace. */
static int enter_now(int users, unsigned unshared, struct err *err)
{
    if (process_enter(users, PROCESS_NEW_USER) < 0 || process_unshare(unshared) < 0)
        return err_set_errno(err, "enter the user namespace");
    return geteuid() ? err_set(err, E_PERM,
                               "linux.uidMappings: a non-root caller must be mapped to the "
                               "container's user 0")
                     : 0;
}

/* `apart`: the namespaces that are not ours. In the others a setting would reach the machine. */
static int put_settings(struct spawning *w, unsigned apart, struct err *err)
{
    const struct container_spec *s = w->s;
    if ((s->hostname[0] || s->domainname[0]) && !(apart & PROCESS_NEW_UTS))
        return err_set(err, E_INVALID,
                       "hostname and domainname need a uts namespace in linux.namespaces");
    field_put_cstr(&w->p.plan, PLAN_HOSTNAME, s->hostname);
    field_put_cstr(&w->p.plan, PLAN_DOMAINNAME, s->domainname);
    for (const struct container_pair *p = s->sysctls; p < s->sysctls + s->sysctl_count; p++) {
        char *line = arena_printf(w->c->a, "%s=%s", p->name, p->value);
        if (!line)
            return err_set(err, E_NOMEM, "out of memory");
        if (!(prepare_sysctl(line) & apart))
            return err_set(err, E_INVALID, "sysctl \"%s\" is not in a separate kernel namespace",
                           p->name);
        field_put_cstr(&w->p.plan, PLAN_SYSCTL, line);
    }
    return 0;
}

static int check(const struct container_spec *s, struct err *err)
{
    const char *users = container_namespace(s, "user");
    if (s->ids.uid_count && !users)
        return err_set(err, E_INVALID,
                       "linux.uidMappings need a user namespace in linux.namespaces");
    if (geteuid() != 0 && !users)
        return err_set(
            err, E_PERM,
            "a non-root caller needs a user namespace in linux.namespaces: see spec --rootless");
    if (users && !container_namespace(s, "mount"))
        return err_set(err, E_INVALID,
                       "a user namespace needs a mount namespace in linux.namespaces");
    if (s->time_offsets[0] && !cstr_eq(container_namespace(s, "time"), ""))
        return err_set(err, E_INVALID,
                       "linux.timeOffsets need a new time namespace in linux.namespaces");
    return 0;
}

int spawning_namespaces(struct spawning *w, struct err *err)
{
    unsigned made = 0, joined = 0;
    int fd = -1, rc = check(w->s, err);
    for (const struct kind *k = kinds; rc == 0 && k < kinds + KINDS; k++) {
        const char *path = container_namespace(w->s, k->type);
        bool users = k->flag == PROCESS_NEW_USER;
        if (!path || (!path[0] && !users)) {
            made |= path ? k->flag : 0;
            continue;
        }
        rc = path[0] ? open_path(k, path, &fd, err) : user_namespace_open(&w->s->ids, &fd, err);
        if (rc < 0 || is_ours(k, fd))
            continue;
        joined |= k->flag;
        if (users)
            w->p.users_fd = fd;
        if (users && geteuid() != 0)
            rc = enter_now(fd, PROCESS_NEW_MOUNT, err);
        else
            spawning_give(w, k->flag == PROCESS_NEW_CGROUP ? LAUNCHER_JOIN_CGROUP : LAUNCHER_JOIN,
                          fd);
    }
    /* The process makes its cgroup namespace when it is in its group. */
    field_put_u64(&w->fields, LAUNCHER_NAMESPACES, made & ~(unsigned)PROCESS_NEW_CGROUP);
    field_put_cstr(&w->fields, LAUNCHER_TIME_OFFSETS, w->s->time_offsets);
    w->p.flags |= made & PROCESS_NEW_NET ? PLAN_LOOPBACK : 0;
    return rc < 0 ? rc : put_settings(w, made | joined, err);
}

int spawning_join(struct spawning *w, struct err *err)
{
    struct standalone *c = w->c;
    unsigned join = 0;
    char root[32];
    int fd, rc = 0;
    for (const struct kind *k = kinds; rc == 0 && k < kinds + KINDS; k++) {
        if (!container_namespace(w->s, k->type))
            continue;
        if (process_namespace_open(c->pid, k->file, &fd) < 0)
            return err_set_errno(err, "%s namespace of the container", k->type);
        if (is_ours(k, fd))
            continue;
        if (k->flag == PROCESS_NEW_PID)
            spawning_give(w, LAUNCHER_JOIN, fd);
        else if (k->flag == PROCESS_NEW_USER && geteuid() != 0)
            rc = enter_now(fd, 0, err);
        else
            join |= k->flag;
    }
    w->p.flags |= join & PROCESS_NEW_USER ? PLAN_USERS : 0;
    field_put_u64(&w->p.plan, PLAN_JOIN, join);
    spawning_give(w, LAUNCHER_JOIN_PIDFD, fcntl(c->pidfd, F_DUPFD_CLOEXEC, 0));
    if (rc < 0 || !c->chrooted)
        return rc;
    snprintf(root, sizeof root, "/proc/%d/root", c->pid);
    if ((fd = open(root, O_PATH | O_CLOEXEC)) < 0)
        return err_set_errno(err, "%s", root);
    spawning_give(w, LAUNCHER_ROOT, fd);
    return 0;
}
