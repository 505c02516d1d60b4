/* Mounts. See lib/port/host_cleanup.h. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/cleanup/cleanup_int.h"
#include "drivers/cni/named_namespace.h"
#include "drivers/replica/replica.h"
#include "kernel-glue/abi/mount_table.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"
#include "lib/port/runtime.h"

/* Every mount below these directories of the data directory belongs to a pod. */
static const char *const pod_directories[] = {"pods", "run/pods", "kubelet"};

/* See drivers/runtime/log_links.h and drivers/plugin/plugin_host.h. */
static const struct {
    const char *source, *target;
} binds[] = {
    {"logs/pods", "/var/log/pods"},
    {"logs/containers", "/var/log/containers"},
    {"kubelet/device-plugins", RUNTIME_KUBELET_DIR "/device-plugins"},
    {"kubelet/pod-resources", RUNTIME_KUBELET_DIR "/pod-resources"},
    {"kubelet/plugins_registry", RUNTIME_KUBELET_DIR "/plugins_registry"},
    {"kubelet/plugins", RUNTIME_KUBELET_DIR "/plugins"},
    {"kubelet/pods", RUNTIME_KUBELET_DIR "/pods"},
};

static int is_below(void *directory, const char *path)
{
    const char *below = path_below(directory, path);
    return below && below[0];
}

static int detach_below(int data_fd, const char *name, struct err *err)
{
    char directory[PATH_MAX];
    const int fd = openat(data_fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : err_set_errno(err, "%s", name);
    const bool resolved = file_real_path(fd, directory, sizeof directory);
    close(fd);
    if (!resolved)
        return err_set(err, E_IO, "cannot find the path of %s", name);
    return mount_table_detach(is_below, directory, err);
}

static int remove_bind(int data_fd, const char *source, const char *target, struct err *err)
{
    char real[PATH_MAX], own[PATH_MAX] = "";
    const int fd = openat(data_fd, source, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    const bool is_bind =
        file_real_path(fd, own, sizeof own) && realpath(target, real) && !cstr_eq(own, real);
    int rc = 0;
    while (is_bind && rc == 0 && cleanup_same_file(AT_FDCWD, real, fd, "."))
        rc = mount_table_detach_tree(real, err);
    close(fd);
    if (is_bind)
        host_remove_if_empty(AT_FDCWD, target);
    return rc;
}

int host_remove_mounts(int data_fd, struct err *err)
{
    struct err why = {0};
    int rc = 0;
    for (size_t i = 0; i < sizeof pod_directories / sizeof pod_directories[0]; i++)
        cleanup_note(&rc, detach_below(data_fd, pod_directories[i], &why), &why, err);
    for (size_t i = 0; i < sizeof binds / sizeof binds[0]; i++)
        cleanup_note(&rc, remove_bind(data_fd, binds[i].source, binds[i].target, &why), &why, err);
    cleanup_note(&rc, named_namespaces_clean_up(&why), &why, err);
    host_remove_if_empty(AT_FDCWD, RUNTIME_KUBELET_DIR);
    return rc;
}

bool host_is_replica(int dir_fd, const char *name)
{
    CLEANUP_FD int fd = -1;
    return path_open_plain(dir_fd, name, O_RDONLY | O_DIRECTORY, true, &fd) == 0 &&
           replica_is_copy(fd) && file_exists(fd, "data");
}

int host_remove_replicas(bool only_suspended, struct err *err)
{
    return host_find_runtime() ? 0 : replica_remove_all(only_suspended, err);
}
