/*
 * The root of a pod's container, and the sources of its mounts. Those on users' paths were opened
 * before, by mount_sources.c. See port/runtime.h for the spelling of sources.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/limits.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/overlay.h"
#include "drivers/volume/links.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"

#define IMAGE_VOLUME "image-volume:"

enum { LAYER_TEXT = LIMIT_IMAGE_LAYERS * 512 };

/* ---- sources ---- */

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

int prepare_source(void *task, const char *source, struct mount_source *ret_source, struct err *err)
{
    struct task *c = task;
    if (strncmp(source, "volume:", 7) == 0 && !strchr(source, '/')) {
        ret_source->type = S_IFDIR;
        return pod_volumes_open(c->pod, source + 7, &ret_source->fd, err);
    }
    if (strncmp(source, "pod:", 4) == 0)
        return pod_source(c->pod, c, source + 4, &ret_source->fd, err);
    if ((ret_source->of_image = strncmp(source, IMAGE_VOLUME, sizeof IMAGE_VOLUME - 1) == 0))
        return image_volume(c, source + sizeof IMAGE_VOLUME - 1, &ret_source->fd, err);
    return mount_sources_get(c, source, ret_source, err);
}

/* ---- nested mount points ---- */

/* The read-only volume of the pod that m will lie in, or NULL. That is the last mount before it
 * whose destination is above or at its own. before: those by destination; m is added. -E_NOMEM. */
static int read_only_parent(struct map *before, const struct container_mount *m,
                            const struct container_mount **ret_parent)
{
    const struct str path = str_of(m->destination);
    const struct container_mount *same = map_get(before, path), *parent = same;
    for (size_t n = 0; n < path.n && n < PATH_MAX; n++) {
        const struct container_mount *above =
            path.p[n] == '/' ? map_get(before, str_make(path.p, n)) : NULL;
        if (above && (!parent || above > parent))
            parent = above;
    }
    if (map_set(before, path, (void *)(uintptr_t)m, NULL) < 0)
        return -E_NOMEM;
    bool own = parent != same && (strncmp(parent->source, "volume:", 7) == 0 ||
                                  strncmp(parent->source, "files:", 6) == 0);
    *ret_parent = own && prepare_has_option(parent, "ro") ? parent : NULL;
    return 0;
}

bool prepare_has_nested_mount_points(const struct container_spec *s)
{
    const struct container_mount *parent = NULL;
    struct map before = {0};
    int rc = 0;
    for (size_t i = 0; i < s->mount_count && rc == 0 && !parent; i++)
        rc = read_only_parent(&before, &s->mounts[i], &parent);
    map_done(&before, NULL);
    return parent || rc < 0;
}

static int make_mount_point(struct task *c, const struct container_mount *parent, const struct container_mount *m,
                            struct err *err)
{
    struct stat st = {.st_mode = S_IFDIR};
    struct mount_source source = {0};
    int rc;
    if (cstr_eq(m->type, "bind") || prepare_has_option(m, "bind") || prepare_has_option(m, "rbind")) {
        if ((rc = prepare_source(c, m->source, &source, err)) < 0)
            return rc;
        rc = path_stat_cached(source.fd, "", &st) < 0 ? err_set_errno(err, "bind %s", m->source) : 0;
        close(source.fd);
        if (rc < 0)
            return rc;
    }
    if ((rc = prepare_source(c, parent->source, &source, err)) < 0)
        return rc;
    if (links_make_mount_point(source.fd, m->destination + strlen(parent->destination) + 1, S_ISDIR(st.st_mode)) < 0)
        rc = err_set_errno(err, "cannot create mount point %s in the volume at %s", m->destination, parent->destination);
    close(source.fd);
    return rc;
}

int prepare_nested_mount_points(struct task *c, const struct container_spec *s, uint64_t *progress, struct err *err)
{
    const struct container_mount *parent = NULL;
    struct map before = {0};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < s->mount_count; i++, ++*progress)
        if (read_only_parent(&before, &s->mounts[i], &parent) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
        else if (parent)
            rc = make_mount_point(c, parent, &s->mounts[i], err);
    map_done(&before, NULL);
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
