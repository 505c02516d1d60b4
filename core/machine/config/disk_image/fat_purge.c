/*
 * Removes files by mark and sweep. See fat.h. Only the clusters that no remaining entry leads to
 * are freed, which also recovers what an interrupted write left and is safe with shared content.
 */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"
#include "machine/config/disk_image/fat_int.h"

enum { DEPTH_MAX = 16, PATH_BYTES = 512, BATCH_CLUSTERS = 128, BAD_CLUSTER = FAT_CHAIN_END - 8 };

struct walk {
    struct fat fat;
    fat_select_fn *select;
    const void *ctx;
    bool remove;
    bool *used;        /* by cluster */
    fat_scan_fn *scan; /* in place of select */
    void *scan_ctx;
};

static uint32_t next_cluster(const struct fat *f, uint32_t cluster)
{
    return le_get(f->table + (size_t)cluster * 4, 4) & FAT_CHAIN_END;
}

/* A chain that runs into a free cluster ends there, so that no other file is given that one. */
static void mark(struct walk *w, uint32_t first)
{
    struct fat *f = &w->fat;
    for (uint32_t c = first; c >= 2 && c < f->end && !w->used[c]; c = next_cluster(f, c)) {
        w->used[c] = true;
        if (!next_cluster(f, c))
            fat_set_next(f, c, FAT_CHAIN_END);
    }
}

/* Returns 1 if the file is selected. */
static int is_selected(struct walk *w, const char *path, const struct fat_file *file)
{
    if (!w->scan)
        return w->select(w->ctx, path);
    __attribute__((cleanup(fat_chain_done))) struct fat_chain chain = {0};
    struct fat *f = &w->fat;
    struct err *err = f->err, why = {0};
    const size_t n = file->size_bytes < FAT_HEAD_BYTES ? file->size_bytes : FAT_HEAD_BYTES;
    CLEANUP_FREE char *head = mem_alloc(n + 1);
    if (!head)
        return err_set(err, E_NOMEM, "out of memory");
    f->err = &why;
    int rc = fat_chain_follow(f, file->first, f->end, &chain);
    if (rc == 0)
        rc = fat_chain_read(f, &chain, head, n);
    f->err = err;
    if (rc < 0 && rc != -E_CORRUPT)
        return err_set(err, -rc, "%s: %s", path, why.text);
    return w->scan(w->scan_ctx, path, str_make(head, rc == 0 ? n : 0));
}

static int visit(struct walk *w, uint32_t first, const char *prefix, int depth)
{
    __attribute__((cleanup(fat_directory_done))) struct fat_directory d = {0};
    struct fat *f = &w->fat;
    struct fat_file file;
    char path[PATH_BYTES];
    if (depth > DEPTH_MAX || (first < f->end && w->used[first]))
        return err_set(f->err, E_CORRUPT,
                       "the FAT volume's directories are damaged or nested too deeply: run "
                       "fsck.fat on it");
    mark(w, first);
    int rc = fat_directory_load(f, first, &d);
    for (uint32_t cursor = 0; rc == 0 && fat_directory_next(f, &d, &cursor, &file);) {
        bool directory = file.attributes & FAT_DIRECTORY;
        bool whole =
            str_format(path, sizeof path, "%s%s%s", prefix, file.name, directory ? "/" : "");
        const int selected = !directory && whole ? is_selected(w, path, &file) : 0;
        if (selected < 0)
            rc = selected;
        else if (directory)
            rc = visit(w, file.first, path, depth + 1);
        else if (!selected)
            mark(w, file.first);
        else if (w->remove)
            rc = fat_directory_remove(f, &d, &file);
    }
    return rc;
}

static int sweep(struct walk *w)
{
    struct fat *f = &w->fat;
    int rc = fat_open(f);
    if (rc < 0)
        return rc;
    CLEANUP_FREE bool *used = w->used = mem_calloc(f->end, sizeof *used);
    rc = used ? visit(w, f->root, "", 0) : err_set(f->err, E_NOMEM, "out of memory");
    for (uint32_t c = 2; rc == 0 && c < f->end; c++)
        if (!used[c] && next_cluster(f, c) != BAD_CLUSTER)
            fat_set_next(f, c, 0);
    return rc;
}

static int run(struct walk *w)
{
    int rc = sweep(w);
    if (rc == 0 && w->remove)
        rc = fat_write_table(&w->fat);
    fat_close(&w->fat);
    return rc;
}

int fat_purge(const struct fat_place *place, fat_select_fn *select, const void *ctx,
              struct err *err)
{
    struct walk w = {{.place = place, .err = err}, select, ctx, .remove = true};
    return run(&w);
}

int fat_scan(const struct fat_place *place, fat_scan_fn *select, void *ctx, bool remove,
             struct err *err)
{
    struct walk w = {
        {.place = place, .err = err}, .remove = remove, .scan = select, .scan_ctx = ctx};
    return run(&w);
}

static int overwrite_chain(struct fat *f, const struct fat_chain *chain, uint8_t *bytes)
{
    const size_t n = f->cluster_bytes;
    int rc = fat_chain_read(f, chain, bytes, chain->count * n);
    for (uint32_t i = 0; rc == 0 && i < chain->count; i++, bytes += n)
        if (bytes[0] || memcmp(bytes, bytes + 1, n - 1) != 0)
            rc = fat_write(f, fat_cluster_at(f, chain->clusters[i]), memset(bytes, 0, n), n);
    return rc;
}

int fat_overwrite_free_space(const struct fat_place *place, struct err *err)
{
    struct fat f = {.place = place, .err = err};
    uint32_t clusters[BATCH_CLUSTERS];
    int rc = fat_open(&f);
    CLEANUP_FREE uint8_t *bytes = rc == 0 ? mem_calloc(BATCH_CLUSTERS, f.cluster_bytes) : NULL;
    if (rc == 0 && !bytes)
        rc = err_set(err, E_NOMEM, "out of memory");
    for (uint32_t c = 2; bytes && rc == 0 && c < f.end;) {
        struct fat_chain batch = {clusters, 0};
        for (; c < f.end && batch.count < BATCH_CLUSTERS; c++)
            if (!next_cluster(&f, c))
                clusters[batch.count++] = c;
        rc = overwrite_chain(&f, &batch, bytes);
    }
    if (rc == 0)
        rc = fat_sync(&f);
    fat_close(&f);
    return rc;
}

int fat_free_bytes_after_purge(const struct fat_place *place, fat_select_fn *select,
                               const void *ctx, uint64_t *ret_bytes, struct err *err)
{
    struct walk w = {{.place = place, .err = err}, select, ctx, .remove = false};
    int rc = sweep(&w);
    if (rc == 0)
        *ret_bytes = (uint64_t)fat_free_clusters(&w.fat) * w.fat.cluster_bytes;
    fat_close(&w.fat);
    return rc;
}
