/* The list of images, in memory and in meta/. See store.h. */
#include "lib/port/image_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/str_list.h"
#include "drivers/image/store_int.h"

bool image_digest_ok(struct str digest)
{
    if (digest.n != 71 || !str_starts(digest, STR("sha256:")))
        return false;
    for (size_t i = 7; i < digest.n; i++)
        if (!strchr("0123456789abcdef", digest.p[i]) || !digest.p[i])
            return false;
    return true;
}

static int open_directory(int at_fd, const char *name, int *ret_fd, struct err *err)
{
    if (mkdirat(at_fd, name, 0700) < 0 && errno != EEXIST)
        return err_set_errno(err, "cannot create %s", name);
    int fd = openat(at_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "cannot open %s", name);
    *ret_fd = fd;
    return 0;
}

/* Names of an image point to it; a name that two images claim is the last one's. */
static int index_image(struct image_store *s, struct image *i)
{
    int rc = map_set(&s->images, str_of(i->id), i, NULL);
    char **const lists[] = {i->names, i->repo_digests, i->loaded_digests, NULL};
    for (size_t n = 0; lists[n]; n++)
        for (char **name = lists[n]; rc == 0 && *name; name++)
            rc = map_set(&s->names, str_of(*name), i, NULL);
    return rc;
}

static void forget_image(struct image_store *s, struct image *i)
{
    char **const lists[] = {i->names, i->repo_digests, i->loaded_digests, NULL};
    map_remove(&s->images, str_of(i->id));
    for (size_t n = 0; lists[n]; n++)
        for (char **name = lists[n]; *name; name++)
            if (map_get(&s->names, str_of(*name)) == i)
                map_remove(&s->names, str_of(*name));
}

static bool layers_present(const struct image_store *s, const struct image *i)
{
    for (size_t n = 0; n < i->layer_count; n++)
        if (!image_store_has_layer(s, i->diff_ids[n]))
            return false;
    return true;
}

static int load(struct image_store *s, const char *file)
{
    struct image *i;
    struct err err = {0};
    if (!str_ends(str_of(file), STR(".json")))
        return 0;
    int rc = image_meta_read(s, file, &i, &err);
    if (rc == -E_NOMEM)
        return rc;
    if (rc < 0 || !layers_present(s, i)) {
        log_warn("image %.64s is skipped: %s", file, rc < 0 ? err.text : "a layer is missing");
        if (rc == 0)
            image_free(i);
        return 0;
    }
    rc = index_image(s, i);
    if (rc < 0) {
        forget_image(s, i);
        image_free(i);
    }
    return rc;
}

static int load_all(struct image_store *s, struct err *err)
{
    int fd = openat(s->meta_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *list = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *e;
    int rc = 0;
    if (!list)
        return err_set_errno(err, "cannot list images");
    while (rc == 0 && (e = readdir(list)))
        rc = load(s, e->d_name);
    closedir(list);
    return rc < 0 ? err_set(err, -rc, "cannot read the images: %s", err_text(rc)) : 0;
}

static bool layer_used(const struct image_store *s, const char *diff_id)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&s->images, &it);
    while (map_iter_next(&s->images, &it, &key, &value)) {
        const struct image *i = value;
        for (size_t n = 0; n < i->layer_count; n++)
            if (strcmp(i->diff_ids[n], diff_id) == 0)
                return true;
    }
    return false;
}

/* Layers of pulls that never became an image. */
static int condemn_unused(struct image_store *s, struct err *err)
{
    int fd = openat(s->layers_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *list = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *e;
    if (!list)
        return err_set_errno(err, "cannot list layers");
    while ((e = readdir(list))) {
        char digest[IMAGE_DIGEST_TEXT], part[STORE_NAME_BYTES];
        STR_MUST_FORMAT(digest, sizeof digest, "sha256:%.64s", e->d_name);
        if (str_ends(str_of(e->d_name), STR(".implied")) && !image_store_has_layer(s, digest))
            image_layer_forget(s, digest); /* its layer was never finished */
        if (strlen(e->d_name) != 64 || !image_digest_ok(str_of(digest)) || layer_used(s, digest))
            continue;
        image_layer_name(digest, true, part);
        renameat(s->layers_fd, e->d_name, s->layers_fd, part);
        image_layer_forget(s, digest);
    }
    closedir(list);
    return 0;
}

void image_store_tidy(struct image_store *s)
{
    if (image_parts_remove(s->blobs_fd, STORE_BEGUN) < 0 || condemn_unused(s, NULL) < 0)
        log_warn("cannot remove leftovers of failed pulls in %s", s->dir);
}

int image_store_open(const char *dir, struct image_store **ret_store, struct err *err)
{
    struct image_store *s = mem_zalloc(sizeof *s);
    int fd = -1;
    if (!s)
        return err_set(err, E_NOMEM, "out of memory");
    s->layers_fd = s->blobs_fd = s->meta_fd = s->tops_fd = -1;
    int rc = str_copy(s->dir, sizeof s->dir, str_of(dir)) && dir[0] == '/'
                 ? open_directory(AT_FDCWD, dir, &fd, err)
                 : err_set(err, E_BAD_REQUEST, "the image directory must be an absolute path: %s", dir);
    if (rc == 0)
        rc = open_directory(fd, "layers", &s->layers_fd, err);
    if (rc == 0)
        rc = open_directory(fd, "blobs", &s->blobs_fd, err);
    if (rc == 0)
        rc = open_directory(fd, "meta", &s->meta_fd, err);
    if (rc == 0)
        rc = open_directory(fd, "tops", &s->tops_fd, err);
    if (rc == 0 && (rc = image_parts_remove(s->blobs_fd, ".part")) == 0)
        rc = image_parts_remove(s->meta_fd, ".part");
    if (rc < 0 && err && !err->code)
        err_set(err, -rc, "cannot remove leftovers of earlier pulls: %s", err_text(rc));
    if (rc == 0)
        rc = load_all(s, err);
    if (rc == 0)
        rc = condemn_unused(s, err);
    if (rc == 0 && (rc = image_tops_clean(s)) < 0)
        err_set(err, -rc, "cannot remove leftovers of deleted images: %s", err_text(rc));
    if (fd >= 0)
        close(fd);
    if (rc < 0) {
        image_store_close(s);
        return err_wrap(err, rc, "image store %s", dir);
    }
    *ret_store = s;
    return 0;
}

static void free_image(void *p)
{
    image_free(p);
}

void image_store_close(struct image_store *s)
{
    if (!s)
        return;
    map_done(&s->names, NULL);
    map_done(&s->images, free_image);
    if (s->layers_fd >= 0)
        close(s->layers_fd);
    if (s->blobs_fd >= 0)
        close(s->blobs_fd);
    if (s->meta_fd >= 0)
        close(s->meta_fd);
    if (s->tops_fd >= 0)
        close(s->tops_fd);
    mem_free(s);
}

const struct image *image_store_find(const struct image_store *s, const char *what)
{
    const struct image *i = map_get(&s->images, str_of(what));
    return i ? i : map_get(&s->names, str_of(what));
}

void image_store_each(const struct image_store *s, void (*fn)(void *ctx, const struct image *i), void *ctx)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&s->images, &it);
    while (map_iter_next(&s->images, &it, &key, &value))
        fn(ctx, value);
}

static bool list_remove_text(char **list, const char *text)
{
    for (size_t n = 0; list[n]; n++) {
        if (strcmp(list[n], text) != 0)
            continue;
        mem_free(list[n]);
        for (; list[n]; n++)
            list[n] = list[n + 1];
        return true;
    }
    return false;
}

static int image_make(const struct image_addition *add, struct image **ret_image)
{
    struct image *i = image_new(add->layer_count);
    if (!i)
        return -E_NOMEM;
    i->config = mem_strndup(add->config.p, add->config.n);
    if (!i->config) {
        image_free(i);
        return -E_NOMEM;
    }
    i->config_bytes = add->config.n;
    STR_MUST_COPY(i->id, sizeof i->id, str_of(add->id));
    for (size_t n = 0; n < add->layer_count; n++)
        STR_MUST_COPY(i->diff_ids[n], IMAGE_DIGEST_TEXT, str_of(add->diff_ids[n]));
    i->layer_count = add->layer_count;
    i->size_bytes = add->size_bytes;
    i->pulled_for_pod = add->pull_record != NULL;
    *ret_image = i;
    return 0;
}

/* The image that had the name loses it, on disk too. */
static int take_name(struct image_store *s, const struct image *new_owner, const char *name, struct err *err)
{
    struct image *old = map_get(&s->names, str_of(name));
    if (!old || old == new_owner)
        return 0;
    map_remove(&s->names, str_of(name));
    return list_remove_text(old->names, name) ? image_meta_write(s, old, err) : 0;
}

static int add_all(char ***list, char *const *texts)
{
    int rc = 0;
    for (; rc == 0 && texts && *texts; texts++)
        rc = str_list_add(list, str_of(*texts));
    return rc;
}

static int update(struct image_store *s, struct image *i, const struct image_addition *add, struct err *err)
{
    for (char *const *name = add->names; name && *name; name++) {
        int rc = take_name(s, i, *name, err);
        if (rc < 0)
            return rc;
    }
    if (add_all(&i->names, add->names) < 0 ||
        add_all(add->loaded ? &i->loaded_digests : &i->repo_digests, add->repo_digests) < 0 ||
        (add->pull_record && str_list_add(&i->pull_records, str_of(add->pull_record)) < 0) || index_image(s, i) < 0)
        return err_set(err, E_NOMEM, "out of memory for an image's names");
    if (str_list_count(i->pull_records) > IMAGE_PULL_RECORDS)
        list_remove_text(i->pull_records, i->pull_records[0]);
    i->loaded |= add->loaded;
    i->pulled_for_pod &= !add->loaded;
    return image_meta_write(s, i, err);
}

int image_store_put(struct image_store *s, const struct image_addition *add, struct err *err)
{
    struct image *i = map_get(&s->images, str_of(add->id));
    if (i)
        return update(s, i, add, err);
    if (add->layer_count > LIMIT_IMAGE_LAYERS || !image_digest_ok(str_of(add->id)))
        return err_set(err, E_LIMIT, "the image has %zu layers; the maximum is %d", add->layer_count, LIMIT_IMAGE_LAYERS);
    if (fsync(s->layers_fd) < 0) /* once for all of its layers */
        return err_set_errno(err, "cannot store the layers of image %s", add->id);
    if (image_make(add, &i) < 0)
        return err_set(err, E_NOMEM, "out of memory for an image");
    int rc = image_top_make(s, i, err); /* before the image is known on disk */
    if (rc == 0)
        rc = update(s, i, add, err);
    if (rc < 0) {
        forget_image(s, i);
        image_free(i);
    }
    return rc;
}

int image_store_mark(struct image_store *s, const char *id, const char *mark, struct err *err)
{
    struct image *i = map_get(&s->images, str_of(id));
    if (!i || str_list_add(&i->marks, str_of(mark)) < 0)
        return err_set(err, i ? E_NOMEM : E_NOT_FOUND, "cannot record that image %s is signed", id);
    return image_meta_write(s, i, err);
}

int image_store_remove(struct image_store *s, const char *id, struct err *err)
{
    char file[STORE_NAME_BYTES], name[STORE_NAME_BYTES], part[STORE_NAME_BYTES];
    struct image *i = map_get(&s->images, str_of(id));
    if (!i)
        return err_set(err, E_NOT_FOUND, "no image %s", id);
    STR_MUST_FORMAT(file, sizeof file, "%s.json", i->id + 7);
    if ((unlinkat(s->meta_fd, file, 0) < 0 && errno != ENOENT) || fsync(s->meta_fd) < 0)
        return err_set_errno(err, "cannot remove image %s", id);
    forget_image(s, i);
    image_top_remove(s, i->id);
    for (size_t n = 0; n < i->layer_count; n++) {
        if (layer_used(s, i->diff_ids[n]))
            continue;
        image_layer_name(i->diff_ids[n], false, name);
        image_layer_name(i->diff_ids[n], true, part);
        renameat(s->layers_fd, name, s->layers_fd, part); /* what fails stays as an unused layer */
        image_layer_forget(s, i->diff_ids[n]);
    }
    image_free(i);
    return 0;
}

/* overlayfs refuses a directory twice; what a repeated layer says counts where it is uppermost. */
static bool seen_above(const struct image *i, size_t n)
{
    for (size_t k = n + 1; k < i->layer_count; k++)
        if (strcmp(i->diff_ids[k], i->diff_ids[n]) == 0)
            return true;
    return false;
}

int image_store_root(const struct image_store *s, const char *id, struct buf *out, struct err *err)
{
    const struct image *i = map_get(&s->images, str_of(id));
    if (!i)
        return err_set(err, E_NOT_FOUND, "no image %s", id);
    bool first = faccessat(s->tops_fd, i->id + 7, F_OK, AT_SYMLINK_NOFOLLOW) < 0;
    if (!first)
        buf_printf(out, "%s/tops/%s", s->dir, i->id + 7);
    for (size_t n = i->layer_count; n-- > 0;) {
        if (seen_above(i, n))
            continue;
        buf_printf(out, "%s%s/layers/%s", first ? "" : ":", s->dir, i->diff_ids[n] + 7);
        first = false;
    }
    return out->failed ? err_set(err, E_NOMEM, "out of memory for the layers' paths") : 0;
}
