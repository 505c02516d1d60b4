/* What a cluster needs of the host. The nodes check their own needs (runtime/host_probes.h). */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

static bool is_in_path(const char *program)
{
    char path[PATH_MAX];
    const char *list = getenv("PATH");
    for (struct str rest = str_of(list ? list : "/usr/bin"), dir; str_split(&rest, ':', &dir);)
        if (str_format(path, sizeof path, STR_FMT "/%s", STR_ARG(dir), program) &&
            access(path, X_OK) == 0)
            return true;
    return false;
}

static bool has_content(const char *path, const char *content)
{
    char text[64];
    size_t n;
    return file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0 &&
           str_is(str_trim(str_make(text, n)), content);
}

static void check_user_namespaces(struct buf *out)
{
    if (has_content("/proc/sys/user/max_user_namespaces", "0"))
        buf_puts(out, "user namespaces are turned off; run: "
                      "sudo sysctl user.max_user_namespaces=16384\n");
    if (has_content("/proc/sys/kernel/unprivileged_userns_clone", "0"))
        buf_puts(out, "only root may create user namespaces; run: "
                      "sudo sysctl kernel.unprivileged_userns_clone=1\n");
    /* Ubuntu. A program with a profile may have been given the right. */
    if (has_content("/proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1") &&
        has_content("/proc/self/attr/current", "unconfined"))
        buf_puts(out, "AppArmor restricts user namespaces; run: "
                      "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0\n");
}

static void check_tun(struct buf *out)
{
    CLEANUP_FD const int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        buf_printf(out, "cannot open /dev/net/tun (%s); run: sudo %s\n", strerror(errno),
                   errno == EACCES ? "chmod 666 /dev/net/tun" : "modprobe tun");
}

void dev_check_host(struct buf *out)
{
    if (!dev_has_own_pasta() && !is_in_path("pasta"))
        buf_puts(out, "keelson-pasta is not in the directory of keelson: install it from the same "
                      "release or build\n");
    check_tun(out);
    if (geteuid() != 0)
        check_user_namespaces(out);
    dev_users_check(out);
    dev_cgroup_check(out);
}
