/* What belongs to an image beside its layers. See store.h and dress.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/image/dress.h"
#include "drivers/image/store_int.h"
#include "drivers/image/tree.h"

enum { LIST_BYTES = 64 * 1024 * 1024 };

static void list_name(const char *digest, char ret_name[STORE_NAME_BYTES])
{
    STR_MUST_FORMAT(ret_name, STORE_NAME_BYTES, "%s.implied", digest + 7);
}

int image_store_layer_list(struct image_store *s, const char *diff_id, int *ret_fd, struct err *err)
{
    char name[STORE_NAME_BYTES];
    list_name(diff_id, name);
    int fd = openat(s->layers_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return err_set_errno(err, "cannot create %s", name);
    *ret_fd = fd;
    return 0;
}

void image_layer_forget(struct image_store *s, const char *digest)
{
    char name[STORE_NAME_BYTES];
    list_name(digest, name);
    unlinkat(s->blobs_fd, digest + 7, 0);
    unlinkat(s->layers_fd, name, 0);
}

/* A layer without a list is taken as it is: it may be there from before there were lists. */
static int read_list(const struct image_store *s, const char *digest, struct buf *out)
{
    char name[STORE_NAME_BYTES];
    struct stat st;
    list_name(digest, name);
    int fd = openat(s->layers_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), rc = 0;
    if (fd < 0)
        return 0;
    if (fstat(fd, &st) == 0 && st.st_size > 0 && st.st_size < LIST_BYTES) {
        char *p = buf_reserve(out, (size_t)st.st_size);
        ssize_t n = p ? read(fd, p, (size_t)st.st_size) : -1;
        if (n > 0)
            buf_commit(out, (size_t)n);
        rc = n < 0 ? -E_IO : 0;
    }
    close(fd);
    return rc;
}

static int dress(struct image_store *s, const struct image *i, int top_fd, bool *ret_needed, struct err *err)
{
    struct dress_layer layers[LIMIT_IMAGE_LAYERS];
    struct buf lists[LIMIT_IMAGE_LAYERS];
    char name[STORE_NAME_BYTES];
    size_t n = 0, implied = 0;
    int rc = 0;
    for (; n < i->layer_count && rc == 0; n++) {
        image_layer_name(i->diff_ids[n], false, name);
        buf_init(&lists[n], LIST_BYTES);
        layers[n].fd = openat(s->layers_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        rc = layers[n].fd < 0 ? err_set_errno(err, "layer %s", name) : read_list(s, i->diff_ids[n], &lists[n]);
        layers[n].implied = buf_str(&lists[n]);
        implied += buf_len(&lists[n]);
    }
    if (rc == 0 && implied)
        rc = image_dress(layers, n, top_fd, ret_needed, err);
    while (n-- > 0) {
        buf_done(&lists[n]);
        if (layers[n].fd >= 0)
            close(layers[n].fd);
    }
    return rc;
}

int image_top_make(struct image_store *s, const struct image *i, struct err *failure)
{
    char part[STORE_NAME_BYTES];
    struct err err = {0};
    bool needed = false;
    image_layer_name(i->id, true, part);
    int fd = -1, rc = tree_remove(s->tops_fd, part);
    if (rc == 0 && (mkdirat(s->tops_fd, part, 0755) < 0 ||
                    (fd = openat(s->tops_fd, part, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)) < 0))
        rc = err_set_errno(&err, "cannot create %s", part);
    if (rc == 0)
        rc = dress(s, i, fd, &needed, &err);
    image_top_remove(s, i->id);
    if (rc == 0 && needed && (syncfs(fd) < 0 || renameat(s->tops_fd, part, s->tops_fd, i->id + 7) < 0))
        rc = err_set_errno(&err, "cannot store %s", part);
    if (fd >= 0)
        close(fd);
    if (rc < 0 && rc != -E_SYNTAX)
        log_warn("image %s: directories that its layers do not list will be owned by root: %s", i->id, err.code ? err.text : err_text(rc));
    if ((rc < 0 || !needed) && tree_remove(s->tops_fd, part) < 0)
        log_warn("image %s: leftovers of its top layer stay until the next start", i->id);
    return rc == -E_SYNTAX ? err_set(failure, E_SYNTAX, "%s", err.text) : 0;
}

void image_top_remove(struct image_store *s, const char *id)
{
    if (tree_remove(s->tops_fd, id + 7) < 0)
        log_warn("image %s: its top layer stays until the next start", id);
}

int image_tops_clean(struct image_store *s)
{
    int fd = openat(s->tops_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc = 0;
    DIR *list = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *e;
    char id[IMAGE_DIGEST_TEXT];
    if (!list)
        return -err_from_errno(errno);
    while (rc == 0 && (e = readdir(list))) {
        STR_MUST_FORMAT(id, sizeof id, "sha256:%.64s", e->d_name);
        if (e->d_name[0] != '.' && (strlen(e->d_name) != 64 || !map_has(&s->images, str_of(id))))
            rc = tree_remove(s->tops_fd, e->d_name);
    }
    closedir(list);
    return rc;
}
