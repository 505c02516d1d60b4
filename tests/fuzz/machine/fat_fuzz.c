/* Somebody's disk image, or the FAT32 volume alone, into which a file is put. */
#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "machine/config/disk_image/esp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct disk_file {
    uint8_t *p;
    size_t n;
};

static int read_bytes(void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    (void)ctx;
    *ret_n = at >= f->n ? 0 : n < f->n - at ? n : f->n - (size_t)at;
    memcpy(p, f->p + (*ret_n ? at : 0), *ret_n);
    return 0;
}

static int write_bytes(void *ctx, struct disk_file *f, uint64_t at, const void *p, size_t n)
{
    (void)ctx;
    ASSERT(at <= f->n && n <= f->n - at);
    memcpy(f->p + at, p, n);
    return 0;
}

static int sync_bytes(void *ctx, struct disk_file *f)
{
    (void)ctx, (void)f;
    return 0;
}

static int size_of_bytes(void *ctx, struct disk_file *f, uint64_t *ret_size)
{
    (void)ctx;
    *ret_size = f->n;
    return 0;
}

static bool is_config(const void *ctx, const char *path)
{
    (void)ctx;
    return cstr_eq(path, "keelson.yaml");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct disk_ops ops = {.read = read_bytes, .write = write_bytes, .sync = sync_bytes, .size = size_of_bytes};
    const struct disk disk = {&ops, NULL};
    struct disk_file file = {mem_dup(data, size), size};
    struct fat_place place = {.disk = &disk, .file = &file};
    struct err err = {0};
    if (!file.p)
        return 0;
    if (esp_find(&place, &err) < 0)
        place.size_bytes = size; /* the volume alone */
    err_clear(&err);
    struct buf former;
    buf_init(&former, 65536);
    int rc = fat_get(&place, "keelson.yaml", &former, &err);
    ASSERT(rc == 0 || err.code);
    buf_done(&former);
    err_clear(&err);
    rc = fat_put(&place, "keelson.yaml", STR("name: node1\n"), 0, &err);
    ASSERT(rc == 0 || err.code);
    if (rc == 0) /* its own work is right for it */
        ASSERT(fat_put(&place, "keelson.yaml", STR("name: node2\n"), 0, &err) == 0 || err.code == E_NO_SPACE);
    ASSERT(fat_link(&place, "keelson.yaml", "second name.yaml", 0, &err) == 0 || err.code);
    ASSERT(fat_purge(&place, is_config, NULL, &err) == 0 || err.code);
    mem_free(file.p);
    return 0;
}
