/* See overlay.h. */
#include "drivers/runtime/overlay.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"

enum { LAYERS = LIMIT_IMAGE_LAYERS + 1 /* the image's own top */, TEXT_BYTES = LAYERS * 512,
       CLASSIC_BYTES = 4095 /* mount(2) reads one page */ };

static int mount_layers(struct str layers, const char *dir, int *ret_fd, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    const char *options[LAYERS + 4];
    struct str layer;
    size_t n = 0;
    arena_init(&a, 2 * TEXT_BYTES);
    while (str_split(&layers, ':', &layer)) {
        if (n == LAYERS)
            return err_set(err, E_LIMIT, "more than %d layers", LAYERS);
        options[n++] = arena_printf(&a, "lowerdir+=" STR_FMT, STR_ARG(layer));
    }
    options[n++] = arena_printf(&a, "upperdir=%s/upper", dir);
    options[n++] = arena_printf(&a, "workdir=%s/work", dir);
    options[n++] = "userxattr";
    options[n] = NULL;
    return a.failed ? err_set(err, E_NOMEM, "out of memory") : mount_new("overlay", "overlay", options, 0, ret_fd, err);
}

/* Layers by their descriptors: short, and without the signs that would have to be escaped. */
static int open_layers(struct str layers, int fds[LAYERS], size_t *count, struct buf *text, struct err *err)
{
    char path[4096], name[PATH_FD_TEXT];
    struct str layer;
    while (str_split(&layers, ':', &layer)) {
        if (*count == LAYERS || !str_copy(path, sizeof path, layer))
            return err_set(err, E_LIMIT, "more than %d layers, or too long a path", LAYERS);
        if ((fds[*count] = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC)) < 0)
            return err_set_errno(err, "layer %s", path);
        buf_printf(text, "%s%s", *count ? ":" : "lowerdir=", path_of_fd(fds[*count], name));
        ++*count;
    }
    return 0;
}

static int mount_classic(struct str layers, int dir_fd, const char *dir, int *ret_fd, struct err *err)
{
    struct buf text CLEANUP_BUF;
    int fds[LAYERS];
    size_t count = 0;
    buf_init(&text, CLASSIC_BYTES);
    int rc = open_layers(layers, fds, &count, &text, err);
    buf_printf(&text, ",upperdir=%s/upper,workdir=%s/work,userxattr", dir, dir);
    if (rc == 0 && text.failed)
        rc = err_set(err, E_LIMIT, "%zu layers exceed this kernel's limit", count);
    if (rc == 0 && mkdirat(dir_fd, "root", 0700) < 0 && errno != EEXIST)
        rc = err_set_errno(err, "mount point of the root");
    if (rc == 0)
        rc = mount_by_text("overlay", buf_cstr(&text), dir_fd, "root", ret_fd, err);
    while (count)
        close(fds[--count]);
    return rc;
}

int overlay_mount(struct str layers, int dir_fd, bool *classic, int *ret_fd, struct err *err)
{
    char dir[PATH_FD_TEXT];
    path_of_fd(dir_fd, dir);
    if (!*classic) {
        int rc = mount_layers(layers, dir, ret_fd, err);
        if (rc != -err_from_errno(EINVAL))
            return rc;
    }
    int rc = mount_classic(layers, dir_fd, dir, ret_fd, err);
    *classic |= rc == 0;
    return rc;
}
