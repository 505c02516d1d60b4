/*
 * The root of a pod's container, and the sources of its mounts.
 * Sources inside volumes are resolved inside the volume, whatever links
 * a container has planted there. See port/runtime.h for the spelling of sources.
 */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/overlay.h"
#include "drivers/volume/links.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"

#define IMAGE_VOLUME "image-volume:"

enum { LAYER_TEXT = LIMIT_IMAGE_LAYERS * 512 };

/* ---- sources ---- */

/* What is behind `sub` in the volume; a missing one becomes a directory, which whoever may write the
 * volume can write as well: mode, owner and group are those of the volume's root. */
static int open_sub(int root, const char *sub, int *ret_fd, struct err *err)
{
    struct stat st;
    while (*sub == '/')
        sub++;
    int rc = path_open_in(root, sub[0] ? sub : ".", O_PATH, 0, ret_fd);
    if (rc == -E_NOT_FOUND && errno == ENOENT && fstat(root, &st) == 0)
        rc = path_make_dirs(root, sub, st.st_mode & 03777, st.st_uid, st.st_gid, ret_fd);
    return rc < 0 ? err_set_errno(err, "subPath %s", sub) : 0;
}

static int volume_source(struct sandbox *p, const char *what, int *ret_fd, struct err *err)
{
    char name[ENGINE_UID_BYTES], path[ENGINE_PATH_BYTES];
    const char *slash = strchr(what, '/');
    struct str text = slash ? str_make(what, (size_t)(slash - what)) : str_of(what);
    int root, rc;
    if (!str_copy(name, sizeof name, text) || !record_name_ok(name, sizeof name))
        return err_set(err, E_BAD_REQUEST, "volume " STR_FMT ": bad name", STR_ARG(text));
    snprintf(path, sizeof path, "volumes/%s", name);
    if (path_open_plain(p->dir, path, O_PATH | O_DIRECTORY, false, &root) < 0)
        return err_set_errno(err, "volume %s", name);
    if (!slash) {
        *ret_fd = root;
        return 0;
    }
    /* The user-visible path may be a directory of links that lead out of it. */
    rc = links_open_payload(root, slash + 1, ret_fd) == 0 ? 0 : open_sub(root, slash, ret_fd, err);
    close(root);
    return rc < 0 ? err_wrap(err, rc, "volume %s", name) : 0;
}

/* A directory in its place would keep the device from appearing when it is plugged in. */
static bool names_a_device(const char *path)
{
    static const char *const patterns[] = {"/dev/tty*", "/dev/serial/*/?*", "/dev/disk/*/?*", "/dev/dri/?*"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (fnmatch(patterns[i], path, FNM_PATHNAME) == 0)
            return true;
    return false;
}

/* What lies at a path of the machine; a directory is made when nothing does, as other runtimes do. */
static int open_host(const char *path, int *ret_fd)
{
    int fd = open(path, O_PATH | O_CLOEXEC), rc;
    if (fd >= 0 || errno != ENOENT || names_a_device(path)) {
        *ret_fd = fd;
        return fd < 0 ? -err_from_errno(errno) : 0;
    }
    int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return -err_from_errno(errno);
    rc = path_make_dirs(root, path, 0755, 0, 0, ret_fd);
    int code = errno;
    close(root);
    errno = code;
    return rc;
}

/* "<path>" or "<path>//<subPath>": the sub path is confined to what the path names. */
static int host_source(const char *what, int *ret_fd, struct err *err)
{
    char path[4096];
    const char *sub = strstr(what, "//");
    struct str text = sub ? str_make(what, (size_t)(sub - what)) : str_of(what);
    if (what[0] != '/' || !str_copy(path, sizeof path, text.n ? text : STR("/")))
        return err_set(err, E_BAD_REQUEST, "hostPath %s: must be absolute", what);
    int root;
    if (open_host(path, &root) < 0)
        return err_set_errno(err, "hostPath %s", path);
    if (!sub) {
        *ret_fd = root;
        return 0;
    }
    int rc = open_sub(root, sub + 2, ret_fd, err);
    close(root);
    return rc < 0 ? err_wrap(err, rc, "hostPath %s", path) : 0;
}

/* A directory of the container's own, for what its image declares as a volume. */
static int image_volume(struct task *c, const char *name, int *ret_fd, struct err *err)
{
    int all, rc = record_name_ok(name, ENGINE_UID_BYTES) ? record_dir(c->dir, "volumes", 0700, &all, err)
                                                         : err_set(err, E_BAD_REQUEST, "image volume %s: bad name", name);
    if (rc == 0) {
        rc = record_dir(all, name, 0755, ret_fd, err);
        close(all);
    }
    return rc;
}

static int open_source(struct task *c, const char *source, int *ret_fd, struct err *err)
{
    if (strncmp(source, "volume:", 7) == 0)
        return volume_source(c->pod, source + 7, ret_fd, err);
    if (strncmp(source, "host:", 5) == 0)
        return host_source(source + 5, ret_fd, err);
    if (strncmp(source, "pod:", 4) == 0)
        return pod_source(c->pod, c, source + 4, ret_fd, err);
    if (strncmp(source, IMAGE_VOLUME, sizeof IMAGE_VOLUME - 1) == 0)
        return image_volume(c, source + sizeof IMAGE_VOLUME - 1, ret_fd, err);
    return err_set(err, E_BAD_REQUEST, "mount source %s: must begin with volume:, host:, pod: or " IMAGE_VOLUME, source);
}

int prepare_source(void *task, const char *source, struct mount_source *ret_source, struct err *err)
{
    ret_source->of_image = strncmp(source, IMAGE_VOLUME, sizeof IMAGE_VOLUME - 1) == 0;
    return open_source(task, source, &ret_source->fd, err);
}

/* ---- nested mount points ---- */

/* The mount that mounts[i] will lie in: the last before it whose destination is above or at its own. */
static const struct container_mount *parent_of(const struct container_spec *s, size_t i)
{
    const char *path = s->mounts[i].destination;
    while (i-- > 0) {
        size_t n = strlen(s->mounts[i].destination);
        if (strncmp(path, s->mounts[i].destination, n) == 0 && (path[n] == '/' || !path[n]))
            return path[n] ? &s->mounts[i] : NULL;
    }
    return NULL;
}

static bool has_option(const struct container_mount *m, const char *option)
{
    const char *const *o = m->options;
    while (*o && !cstr_eq(*o, option))
        o++;
    return *o != NULL;
}

static int make_mount_point(struct task *c, const struct container_mount *parent, const struct container_mount *m,
                            struct err *err)
{
    struct stat st = {.st_mode = S_IFDIR};
    int fd, rc;
    if (cstr_eq(m->type, "bind") || has_option(m, "bind") || has_option(m, "rbind")) {
        if ((rc = open_source(c, m->source, &fd, err)) < 0)
            return rc;
        rc = fstat(fd, &st) < 0 ? err_set_errno(err, "bind %s", m->source) : 0;
        close(fd);
        if (rc < 0)
            return rc;
    }
    if ((rc = open_source(c, parent->source, &fd, err)) < 0)
        return rc;
    if (links_make_mount_point(fd, m->destination + strlen(parent->destination) + 1, S_ISDIR(st.st_mode)) < 0)
        rc = err_set_errno(err, "cannot create mount point %s in the volume at %s", m->destination, parent->destination);
    close(fd);
    return rc;
}

int prepare_nested_mount_points(struct task *c, const struct container_spec *s, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < s->mount_count; i++) {
        const struct container_mount *parent = parent_of(s, i);
        if (parent && strncmp(parent->source, "volume:", 7) == 0 && has_option(parent, "ro"))
            rc = make_mount_point(c, parent, &s->mounts[i], err);
    }
    return rc;
}

/* ---- the root ---- */

int prepare_root(struct task *c, int *ret_fd, struct err *err)
{
    struct engine *e = c->pod->e;
    struct buf text CLEANUP_BUF;
    buf_init(&text, LAYER_TEXT);
    int rc = e->o.images && e->o.images->layers ? e->o.images->layers(e->o.images_self, c->image_id, &text, err)
                                                : err_set(err, E_UNSUPPORTED, "no image store");
    if (rc == 0 && !buf_len(&text))
        rc = err_set(err, E_NOT_FOUND, "image %s has no layers", c->image_id);
    if (rc == 0 && c->pod->first_id)
        return security_mapped_root(c, buf_str(&text), ret_fd, err);
    return rc < 0 ? rc : overlay_mount(buf_str(&text), c->dir, &e->classic_overlay, ret_fd, err);
}
