/* See apparmor.h. */
#include "drivers/prepare/apparmor.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/launch/hook.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/process.h"
#include "lib/port/file.h"

#define PARSER "/sbin/apparmor_parser"
#define ABI    "abi/3.0"

enum { PARSER_TIMEOUT_S = 20 };

/* No mounts, no reach into processes under other profiles, no writing to the kernel's controls. */
#define PROFILE                                                                    \
    "profile " APPARMOR_DEFAULT " flags=(attach_disconnected,mediate_deleted) {\n" \
    "  file, capability, network, unix, umount,\n"                                 \
    "  signal receive, signal peer=" APPARMOR_DEFAULT ",\n"                        \
    "  ptrace (readby, tracedby), ptrace peer=" APPARMOR_DEFAULT ",\n"             \
    "  deny mount,\n"                                                              \
    "  deny /proc/{sysrq-trigger,kcore} rw,\n"                                     \
    "  deny /proc/sys/** w,\n"                                                     \
    "  deny /sys/{firmware,kernel/security}/** rw,\n"                              \
    "  deny /sys/[^f]** w,\n"                                                      \
    "}\n"

/* Without an ABI, the parser uses the distribution's feature set. Debian's yields no rules for Unix
 * sockets, which Proxmox's kernels then deny (containerd/containerd 12726). An ABI whose file is
 * missing is an error. Only the machine's root can load a profile. */
struct str apparmor_default(void)
{
    if (!file_exists(FILE_HERE, "/sys/kernel/security/apparmor") ||
        !file_exists(FILE_HERE, PARSER) || !process_is_real_root())
        return STR("");
    return file_exists(FILE_HERE, "/etc/apparmor.d/" ABI) ? STR("abi <" ABI ">,\n" PROFILE)
                                                          : STR(PROFILE);
}

/* By the lines "name (mode)". */
static bool is_loaded(int securityfs, const char *name)
{
    char line[4200];
    int fd = openat(securityfs, "apparmor/profiles", O_RDONLY | O_CLOEXEC);
    FILE *list = fd < 0 ? NULL : fdopen(fd, "r");
    bool found = false;
    while (list && !found && fgets(line, sizeof line, list))
        found = str_starts(str_of(line), str_of(name)) &&
                str_starts(str_of(line + strlen(name)), STR(" ("));
    if (list)
        fclose(list);
    else if (fd >= 0)
        close(fd);
    return found;
}

static int load(int securityfs, struct str policy, struct err *err)
{
    static const char *const args[] = {PARSER, "--add", "--skip-cache", NULL}, *const env[] = {
                                                                                   NULL};
    static const struct container_hook parser = {.name = "the parser",
                                                 .path = PARSER,
                                                 .args = args,
                                                 .env = env,
                                                 .timeout_s = PARSER_TIMEOUT_S};
    int fd = openat(securityfs, "apparmor/.load", O_WRONLY | O_CLOEXEC), rc;
    if (fd < 0)
        return err_set_errno(err, "AppArmor is not enabled on the host");
    if (str_find_byte(policy, 0) >= 0)
        rc = write(fd, policy.p, policy.n) < 0 ? err_set_errno(err, "the kernel refuses it") : 0;
    else if (file_exists(FILE_HERE, PARSER))
        rc = hook_run(&parser, "/", policy, err);
    else
        rc = err_set(err, E_UNSUPPORTED,
                     "this machine has no " PARSER ": compile the file with apparmor_parser -S");
    close(fd);
    return rc;
}

int apparmor_load(const char *name, struct str policy, struct err *err)
{
    int securityfs, rc = mount_new("securityfs", NULL, NULL, 0, &securityfs, err);
    if (rc < 0)
        return rc;
    rc = is_loaded(securityfs, name) ? 0 : load(securityfs, policy, err);
    close(securityfs);
    return rc;
}
