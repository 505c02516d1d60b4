/*
 * Unmounting and deleting what a pod has on the disk. Mounts are detached first, whoever made them,
 * and deleting never enters one. CSI and NFS volumes are left to their plugins.
 */
#include "drivers/runtime/engine_int.h"
#include "drivers/volume/kubelet_dir.h"
#include "kernel-glue/abi/mount_table.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/container_names.h"
#include "lib/port/file.h"

enum { DATA_DIR, RUN_DIR, KUBELET_DIR, DIRS };

struct pod_dirs {
    struct worker_output *worker;
    char paths[DIRS][PATH_MAX + ENGINE_UID_BYTES]; /* as in the mount table; "": none */
};

/* Releasing a file system may hang after its mount has left the table. The next attempt goes on. */
static int is_of_pod(void *ctx, const char *path)
{
    struct pod_dirs *dirs = ctx;
    for (int i = 0; i < DIRS; i++) {
        const char *below = dirs->paths[i][0] ? path_below(dirs->paths[i], path) : NULL;
        if (below && !(i == KUBELET_DIR && kubelet_dir_is_plugins(below))) {
            const int rc = worker_enter(dirs->worker, path);
            return rc < 0 ? rc : 1;
        }
    }
    return 0;
}

static int unmount_all(const struct sandbox *p, struct worker_output *out)
{
    const int fds[DIRS] = {[DATA_DIR] = p->e->pods_dir,
                           [RUN_DIR] = p->e->run_dir,
                           [KUBELET_DIR] = p->e->kubelet_pods.fd};
    struct pod_dirs dirs = {.worker = out};
    char parent[PATH_MAX];
    for (int i = 0; i < DIRS; i++)
        if (fds[i] >= 0 && file_real_path(fds[i], parent, sizeof parent))
            STR_MUST_FORMAT(dirs.paths[i], sizeof dirs.paths[i], "%s/%s", parent, p->uid);
    const int rc = mount_table_detach(is_of_pod, &dirs, &out->err);
    worker_leave(out);
    return rc;
}

static int delete_all(const struct sandbox *p)
{
    const struct engine *e = p->e;
    char logs[POD_LOG_DIR_BYTES];
    pod_log_dir(p->namespace, p->name, p->uid, logs);
    /* The logs go first: after a crash, only the pod's record leads to them. */
    const int logs_rc = path_remove_tree(e->logs_dir, logs);
    int rc = path_remove_tree(e->run_dir, p->uid);
    if (rc == 0)
        rc = path_remove_tree(e->pods_dir, p->uid);
    return rc < 0 || logs_rc == -E_NOT_FOUND ? rc : logs_rc;
}

int pod_files_remove(const struct sandbox *p, bool keep_files, struct worker_output *out)
{
    const struct engine *e = p->e;
    worker_keep_fds(out, (int[]){e->pods_dir, e->run_dir, e->logs_dir, e->kubelet_pods.fd}, 4);
    int rc = unmount_all(p, out);
    if (rc < 0)
        return rc;
    rc = kubelet_dir_clear_pod(e->kubelet_pods.fd, p->uid, !keep_files);
    if (rc == 0 && !keep_files)
        rc = delete_all(p);
    return rc == -E_BUSY ? err_set(&out->err, E_BUSY, "something is still mounted in its directory")
                         : rc;
}
