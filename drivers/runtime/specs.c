/*
 * Where a container's config.json is kept. Its environment and command line may hold Secret values,
 * so from stored format 2 on it is in memory, in RUN/pods/<uid>/specs/<id>/. That outlives the
 * engine, and nothing needs it after a reboot. Before, it is in the container's directory, where an
 * older release looks for it.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/runtime/engine_int.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define SPEC "config.json"

enum { PATH_BYTES = ENGINE_UID_BYTES + 32 };

/* On the appliance all of RUN is in memory already. */
int specs_open_pod(struct sandbox *p, int *ret_fd, struct err *err)
{
    static const char *const options[] = {"mode=0700", NULL};
    int target, fd, rc = record_dir(p->run, SPECS_DIR, 0700, &target, err);
    if (rc < 0)
        return rc;
    if (mount_is_tmpfs(target)) {
        *ret_fd = target;
        return 0;
    }
    rc = mount_new("tmpfs", SPECS_DIR, options, MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC, &fd,
                   err);
    if (rc == 0) {
        if (mount_attach(fd, target) < 0)
            rc = err_set_errno(err, "mount the pod's " SPECS_DIR);
        close(fd);
    }
    close(target);
    return rc < 0 ? rc : record_dir(p->run, SPECS_DIR, 0700, ret_fd, err);
}

int specs_open_dir(struct task *c, int *ret_fd, struct err *err)
{
    int all;
    if (c->pod->e->o.specs_on_disk)
        return record_dir(c->dir, ".", 0700, ret_fd, err);
    int rc = specs_open_pod(c->pod, &all, err);
    if (rc < 0)
        return rc;
    rc = record_dir(all, c->id, 0700, ret_fd, err);
    close(all);
    return rc;
}

int specs_write(struct task *c, struct str text, struct err *err)
{
    int dir, rc = specs_open_dir(c, &dir, err);
    if (rc < 0)
        return rc;
    rc = record_write(dir, SPEC, text, err);
    close(dir);
    return rc;
}

int specs_read(const struct task *c, struct buf *out, struct err *err)
{
    char path[PATH_BYTES];
    STR_MUST_FORMAT(path, sizeof path, SPECS_DIR "/%s/" SPEC, c->id);
    if (file_exists(c->pod->run, path))
        return record_read(c->pod->run, path, out, err);
    return record_read(c->dir, SPEC, out, err);
}

static int erase_from_disk(const struct task *c, struct err *err)
{
    static const char *const names[] = {"bundle/" SPEC, SPEC ".new", SPEC};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++)
        rc = file_erase(c->dir, names[i], err);
    return rc;
}

void specs_remove(const struct task *c)
{
    struct err err = {0};
    int all;
    if (erase_from_disk(c, &err) < 0)
        log_warn("container %s: %s", c->id, err.text);
    if (file_open_dir(c->pod->run, SPECS_DIR, &all, NULL) < 0)
        return;
    if (path_remove_tree(all, c->id) < 0)
        log_warn("container %s: cannot remove its " SPEC, c->id);
    close(all);
}

static int move_to_memory(struct task *c, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, PREPARE_PLAN_BYTES);
    if (!file_exists(c->dir, SPEC))
        return 0;
    int rc = 0;
    if (c->pod->alive && c->state != RUNTIME_EXITED && (rc = specs_read(c, &text, err)) == 0)
        rc = specs_write(c, buf_str(&text), err);
    return rc < 0 ? rc : erase_from_disk(c, err);
}

void engine_keep_specs_in_memory(struct engine *e)
{
    struct map_iter it;
    void *value;
    e->o.specs_on_disk = false;
    for (map_iter_init(&e->containers, &it); map_iter_next(&e->containers, &it, NULL, &value);) {
        struct task *c = value;
        struct err err = {0};
        if (!c->pod->removing && move_to_memory(c, &err) < 0)
            log_err("container %s: its environment stays on the disk: %s", c->id, err.text);
    }
}
