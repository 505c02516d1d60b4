/*
 * See fat.h. A file is written in three steps, each durable before the next:
 *
 *   1. the content goes into free clusters, and their chain into the tables;
 *   2. the directory entry, which lies within one sector, names the new chain;
 *   3. the old chain is overwritten and freed.
 */
#include "machine/config/disk_image/fat_int.h"

#define CLEANUP_FAT       __attribute__((cleanup(fat_close)))
#define CLEANUP_CHAIN     __attribute__((cleanup(fat_chain_done)))
#define CLEANUP_DIRECTORY __attribute__((cleanup(fat_directory_done)))

/* Loads the directory at path into d. With now_s, those that are missing are created. */
static int enter(struct fat *f, struct str path, const int64_t *now_s, struct fat_directory *d)
{
    struct fat_file file;
    struct str rest = path, name;
    int rc = fat_directory_load(f, f->root, d);
    while (rc == 0 && path.n && str_split(&rest, '/', &name)) {
        if (!fat_directory_find(f, d, name, &file))
            rc = now_s ? fat_directory_create(f, d, name, &file, *now_s)
                       : err_set(f->err, E_NOT_FOUND, "there is no " STR_FMT, STR_ARG(path));
        else if (!(file.attributes & FAT_DIRECTORY))
            rc = err_set(f->err, E_EXISTS, STR_FMT " is not a directory", STR_ARG(name));
        if (rc == 0)
            rc = fat_directory_load(f, file.first, d);
    }
    return rc;
}

static struct str name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    return str_of(slash ? slash + 1 : path);
}

/* Loads the file's directory into d. Returns 1 if the file exists, and 0 if it can be created. */
static int look_up(struct fat *f, const char *path, const int64_t *now_s, struct fat_directory *d,
                   struct fat_file *file)
{
    struct str name = name_of(path);
    int rc = enter(f, str_make(path, name.p == path ? 0 : (size_t)(name.p - path) - 1), now_s, d);
    if (rc < 0)
        return rc;
    if (!fat_directory_find(f, d, name, file))
        return now_s ? 0 : err_set(f->err, E_NOT_FOUND, "there is no %s", path);
    return file->attributes & FAT_DIRECTORY
               ? err_set(f->err, E_EXISTS, "%s is a directory there", path)
               : 1;
}

/* Step 1. */
static int store(struct fat *f, struct str content, struct fat_file *file)
{
    CLEANUP_CHAIN struct fat_chain chain = {0};
    int rc = fat_chain_allocate(f, content.n, &chain);
    if (rc < 0 || (rc = fat_chain_write(f, &chain, content)) < 0)
        return rc;
    file->attributes = FAT_ARCHIVE;
    file->first = chain.clusters[0];
    file->size_bytes = (uint32_t)content.n;
    return fat_write_table(f);
}

/* Step 3. */
static int discard(struct fat *f, const struct fat_chain *chain)
{
    int rc = fat_chain_write(f, chain, STR(""));
    for (uint32_t i = 0; i < chain->count; i++)
        fat_set_next(f, chain->clusters[i], 0);
    return rc < 0 ? rc : fat_write_table(f);
}

int fat_put(const struct fat_place *place, const char *path, struct str content, int64_t now_s,
            struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    CLEANUP_DIRECTORY struct fat_directory d = {0};
    CLEANUP_CHAIN struct fat_chain old = {0};
    struct fat_file file;
    int rc = fat_open(&f);
    if (rc < 0 || (rc = look_up(&f, path, &now_s, &d, &file)) < 0)
        return rc;
    if (rc == 0) {
        rc = store(&f, content, &file);
        return rc < 0 ? rc : fat_directory_add(&f, &d, name_of(path), &file, now_s);
    }
    if ((rc = fat_chain_follow(&f, file.first, f.end, &old)) < 0 ||
        (rc = store(&f, content, &file)) < 0 ||
        (rc = fat_directory_update(&f, &d, &file, now_s)) < 0)
        return rc;
    return discard(&f, &old);
}

int fat_put_keeping(const struct fat_place *place, const char *path, struct str content,
                    const char *kept_path, int64_t now_s, struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    CLEANUP_DIRECTORY struct fat_directory d = {0}, kept_d = {0};
    struct fat_file file, kept;
    int rc = fat_open(&f);
    if (rc < 0 || (rc = look_up(&f, path, NULL, &d, &file)) < 0)
        return rc;
    struct fat_file old = file;
    int exists = look_up(&f, kept_path, &now_s, &kept_d, &kept);
    if (exists < 0)
        return exists;
    if (exists && kept.first != old.first)
        return err_set(err, E_EXISTS, "%s exists already", kept_path);
    rc = store(&f, content, &file);
    if (rc == 0 && !exists)
        rc = fat_directory_add(&f, &kept_d, name_of(kept_path), &old, now_s);
    return rc < 0 ? rc : fat_directory_update(&f, &d, &file, now_s);
}

int fat_link(const struct fat_place *place, const char *path, const char *new_name, int64_t now_s,
             struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    CLEANUP_DIRECTORY struct fat_directory d = {0};
    struct fat_file file, existing;
    int rc = fat_open(&f);
    if (rc < 0 || (rc = look_up(&f, path, NULL, &d, &file)) < 0)
        return rc;
    if (fat_directory_find(&f, &d, str_of(new_name), &existing))
        return 0;
    return fat_directory_add(&f, &d, str_of(new_name), &file, now_s);
}

int fat_get(const struct fat_place *place, const char *path, struct buf *out, struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    CLEANUP_DIRECTORY struct fat_directory d = {0};
    CLEANUP_CHAIN struct fat_chain chain = {0};
    struct fat_file file;
    int rc = fat_open(&f);
    if (rc < 0 || (rc = look_up(&f, path, NULL, &d, &file)) < 0 ||
        (rc = fat_chain_follow(&f, file.first, f.end, &chain)) < 0 || !file.size_bytes)
        return rc;
    char *room = buf_reserve(out, file.size_bytes);
    if (!room)
        return err_set(err, E_TOO_LARGE, "%s is too large", path);
    if ((rc = fat_chain_read(&f, &chain, room, file.size_bytes)) == 0)
        buf_commit(out, file.size_bytes);
    return rc;
}

int fat_list(const struct fat_place *place, const char *path, struct buf *out, struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    CLEANUP_DIRECTORY struct fat_directory d = {0};
    struct fat_file file;
    int rc = fat_open(&f);
    if (rc < 0 || (rc = enter(&f, str_of(path), NULL, &d)) < 0)
        return rc;
    for (uint32_t cursor = 0; fat_directory_next(&f, &d, &cursor, &file);)
        buf_printf(out, "%s\n", file.name);
    return out->failed ? err_set(err, E_TOO_LARGE, "%s has too many files", path) : 0;
}

int fat_free_bytes(const struct fat_place *place, uint64_t *ret_bytes, struct err *err)
{
    CLEANUP_FAT struct fat f = {.place = place, .err = err};
    int rc = fat_open(&f);
    if (rc == 0)
        *ret_bytes = (uint64_t)fat_free_clusters(&f) * f.cluster_bytes;
    return rc;
}
