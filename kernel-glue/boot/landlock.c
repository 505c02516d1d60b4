/* See landlock.h. A rule belongs to an inode, not to a name, which decides what is listed here. */
#include "kernel-glue/boot/landlock.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/landlock.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/sanitizer.h"
#include "lib/port/confinement.h"
#include "lib/port/file.h"

/* Newer than some headers. */
enum { FS_REFER = 1 << 13, FS_TRUNCATE = 1 << 14, FS_IOCTL_DEV = 1 << 15, SCOPE_ALL = 3 };
enum { ABI_REFER = 2, ABI_TRUNCATE = 3, ABI_IOCTL_DEV = 5, ABI_SCOPES = 6 };
struct ruleset_attributes {
    uint64_t handled_fs, handled_net, scoped;
};

enum {
    READ_FILE = LANDLOCK_ACCESS_FS_READ_FILE,
    READ = READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR,
    WRITE_FILE = LANDLOCK_ACCESS_FS_WRITE_FILE,
    /* Which kinds of files a process can create is up to its seccomp filter. */
    CHANGE = (2 * FS_TRUNCATE - 1) & ~LANDLOCK_ACCESS_FS_EXECUTE,
};

/* To print a report, the sanitizers read the program and its libraries. */
enum { SANITIZERS = 1 << 30 };
#if SANITIZED
enum { IMPLIED = SANITIZERS };
#else
enum { IMPLIED = 0 };
#endif

static const struct row {
    unsigned groups; /* any of them */
    const char *path;
    uint64_t access;
} rows[] = {
    /* A host replaces these files, and links them to directories that come and go. */
    {PATHS_CA_BUNDLE | PATHS_RESOLVER, "/etc", READ_FILE},
    {PATHS_RESOLVER, "/run", READ_FILE},
    {PATHS_TIME_ZONES, "/usr/share", READ}, /* they may be installed later */
    {PATHS_TIME_ZONES, "/usr/share/zoneinfo", READ},
    /* The inodes below these two are created again when the kernel reclaims memory. */
    {PATHS_MACHINE | SANITIZERS, "/proc", READ_FILE},
    {PATHS_MACHINE, "/sys", READ},
    {PATHS_SYSFS, "/sys", READ_FILE},
    {PATHS_MACHINE, "/etc/machine-id", READ_FILE},
    {PATHS_MACHINE, "/var/lib/dbus/machine-id", READ_FILE},
    {PATHS_SYSCTL, "/proc", WRITE_FILE},
    {PATHS_LATE_DIRECTORY, CONFINEMENT_LATE_DIRECTORY, CHANGE},
    {SANITIZERS, "/proc/self/exe", READ_FILE},
    {SANITIZERS, "/usr/lib", READ_FILE},
};

struct ruleset {
    int fd;
    uint64_t handled;
    int rc; /* of the first failure */
    struct err *err;
};

static long abi_version(void)
{
    return syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
}

bool landlock_is_available(void)
{
    return abi_version() >= ABI_REFER;
}

static void allow_fd(struct ruleset *s, int fd, uint64_t access, const char *name)
{
    const struct landlock_path_beneath_attr rule = {access & s->handled, fd};
    if (s->rc == 0 && syscall(SYS_landlock_add_rule, s->fd, LANDLOCK_RULE_PATH_BENEATH, &rule, 0))
        s->rc = err_set_errno(s->err, "Landlock: allow %s", name);
}

/* A path that cannot be reached now needs no rule. */
static void allow_path(struct ruleset *s, const char *path, uint64_t access)
{
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return;
    allow_fd(s, fd, access, path);
    close(fd);
}

/* The file itself, because the appliance mounts it into another /etc; and the directory that a link
 * leads to, because the file may be replaced there. */
static void allow_system_file(struct ruleset *s, const char *path)
{
    char real[PATH_MAX];
    if (!realpath(path, real))
        return;
    allow_path(s, real, READ_FILE);
    *strrchr(real, '/') = 0;
    allow_path(s, real, READ_FILE);
}

static void add_rules(struct ruleset *s, unsigned groups, int dir_fd)
{
    static const char *const ca_bundles[] = {FILE_CA_BUNDLES};
    if (dir_fd >= 0)
        allow_fd(s, dir_fd, CHANGE, "the process's directory");
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof rows[0]; r++)
        if (r->groups & groups)
            allow_path(s, r->path, r->access);
    if (groups & PATHS_CA_BUNDLE)
        for (size_t i = 0; i < sizeof ca_bundles / sizeof ca_bundles[0]; i++)
            allow_system_file(s, ca_bundles[i]);
    if (groups & PATHS_RESOLVER) {
        allow_system_file(s, "/etc/hosts");
        allow_system_file(s, "/etc/resolv.conf");
    }
}

int landlock_apply(unsigned groups, int dir_fd, struct err *err)
{
    const long abi = abi_version();
    if (abi < ABI_REFER)
        return 0;
    const struct ruleset_attributes attributes = {
        .handled_fs = (2 * FS_REFER - 1) | (abi >= ABI_TRUNCATE ? FS_TRUNCATE : 0) |
                      (abi >= ABI_IOCTL_DEV ? FS_IOCTL_DEV : 0),
        .scoped = abi >= ABI_SCOPES ? SCOPE_ALL : 0};
    struct ruleset s = {.handled = attributes.handled_fs, .err = err};
    s.fd = (int)syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0);
    if (s.fd < 0)
        return err_set_errno(err, "Landlock: create a ruleset");
    add_rules(&s, groups | IMPLIED, dir_fd);
    if (s.rc == 0 && syscall(SYS_landlock_restrict_self, s.fd, 0) < 0)
        s.rc = err_set_errno(err, "Landlock: apply the ruleset");
    close(s.fd);
    return s.rc;
}
