/*
 * Images as volumes: a read-only overlay at the pod's volumes/<name>. Its upper and work lie in the
 * pod's images/<image id>/<name>, which also tells a later engine that the image is in use.
 */
#include <fcntl.h>
#include <unistd.h>

#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/overlay.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

enum { LAYERS_BYTES = LIMIT_IMAGE_LAYERS * 512 };

static int make_overlay(struct sandbox *p, const struct runtime_volume *v, struct str layers,
                        int *ret_fd, struct err *err)
{
    static const char *const parts[] = {"upper", "work"};
    char path[ENGINE_PATH_BYTES];
    int dir, fd, rc = 0;
    if (!str_format(path, sizeof path, "images/%s/%s", v->path, v->name))
        return err_set(err, E_LIMIT, "volume %s: the image's id is too long", v->name);
    if (path_make_dirs(p->dir, path, 0700, 0, 0, &dir) < 0)
        return err_set_errno(err, "%s", path);
    for (size_t i = 0; rc == 0 && i < sizeof parts / sizeof parts[0]; i++)
        if ((rc = record_dir(dir, parts[i], 0755, &fd, err)) == 0)
            close(fd);
    if (rc == 0)
        rc = overlay_mount(layers, dir, &p->e->classic_overlay, ret_fd, err);
    close(dir);
    return rc;
}

int image_volumes_set(struct sandbox *p, int volumes, const struct runtime_volume *v,
                      struct err *err)
{
    const struct engine_options *o = &p->e->o;
    struct buf layers CLEANUP_BUF;
    int fd = -1;
    buf_init(&layers, LAYERS_BYTES);
    if (volume_is_mounted(volumes, v->name))
        return 0;
    if (!o->images || !o->images->layers)
        return err_set(err, E_UNSUPPORTED, "no image store");
    int rc = o->images->layers(o->images_self, v->path, &layers, err);
    if (rc < 0 || (rc = make_overlay(p, v, buf_str(&layers), &fd, err)) < 0)
        return rc;
    if (mount_set(fd, MOUNT_READ_ONLY | MOUNT_NO_DEV, 0, MOUNT_KEEP, false) < 0)
        rc = err_set_errno(err, "volume %s: read-only", v->name);
    else
        rc = volume_attach(volumes, v->name, fd, err);
    close(fd);
    return rc;
}

const struct sandbox *image_volumes_user(struct engine *e, const char *image_id)
{
    char path[ENGINE_PATH_BYTES];
    struct map_iter it;
    void *value;
    int fd;
    if (!str_format(path, sizeof path, "images/%s", image_id))
        return NULL;
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &value);) {
        const struct sandbox *p = value;
        if (path_open_plain(p->dir, path, O_PATH, true, &fd) == 0) {
            close(fd);
            return p;
        }
    }
    return NULL;
}
