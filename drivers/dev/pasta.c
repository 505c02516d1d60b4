/* Runs pasta(1): the build of image/pasta.lock, or else the host's. The options are those that all
 * of its versions since March 2023 have. */
#include <fcntl.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

/* Where Podman has them, and so where pasta's AppArmor profiles allow a namespace. */
#define NAMESPACE_PATH "/run/user/0/netns/router"

static int name_namespace(int router_fd, struct err *err)
{
    const char *covered = file_exists(FILE_HERE, "/run/user") ? "/run/user" : "/run";
    CLEANUP_FD int root = open("/", O_PATH | O_CLOEXEC), dir = open(covered, O_PATH | O_CLOEXEC);
    CLEANUP_FD int tmpfs = -1, copy = -1, target = -1;
    const int rc = mount_new("tmpfs", "tmpfs", NULL, 0, &tmpfs, err);
    if (rc < 0)
        return rc;
    if (mount_set_root_propagation(MOUNT_SLAVE) < 0 || mount_attach(tmpfs, dir) < 0 ||
        path_make_file(root, NAMESPACE_PATH, 0600, &target) < 0 ||
        mount_clone(router_fd, false, &copy) < 0 || mount_attach(copy, target) < 0)
        return err_set_errno(err, "cannot mount " NAMESPACE_PATH);
    return 0;
}

static bool find_own(char ret_path[PATH_MAX])
{
    char self[PATH_MAX] = "";
    const char *slash =
        readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;
    return slash &&
           str_format(ret_path, PATH_MAX, "%.*s/keelson-pasta", (int)(slash - self), self) &&
           file_exists(FILE_HERE, ret_path);
}

bool dev_has_own_pasta(void)
{
    char path[PATH_MAX];
    return find_own(path);
}

int dev_pasta_exec(int router_fd, struct err *err)
{
    /* clang-format off */
    static const char *const argv[] = {
        "pasta", "--quiet", "--ipv4-only",
        "--netns", NAMESPACE_PATH, "--no-netns-quit", "--ns-ifname", DEV_UPLINK,
        /* As nobody, it could not enter a namespace of root's. */
        "--runas", "0",
        /* Nothing is copied from the host's default route, so there need not be one. */
        "--interface", "lo", "--address", DEV_UPLINK_IP, "--netmask", "24",
        "--gateway", DEV_PASTA_IP, "--mac-addr", "02:00:0a:f3:01:01",
        /* The relays forward exactly what the user has named. */
        "--no-map-gw", "--dns", "none", "--search", "none",
        "--tcp-ports", "none", "--udp-ports", "none", "--tcp-ns", "none", "--udp-ns", "none",
        NULL};
    /* clang-format on */
    char own[PATH_MAX];
    const char *path = find_own(own) ? own : NULL;
    const int rc = name_namespace(router_fd, err);
    if (rc < 0)
        return rc;
    subprocess_exec(
        &(struct subprocess){.path = path, .argv = argv, .streams = {SUBPROCESS_NULL, 2, 2}});
    return err_set_errno(err, "cannot run pasta");
}
