/* The boot sector, the table and chains of clusters. See fat_int.h. */
#include "lib/codec/little_endian.h"
#include "machine/config/disk_image/fat_int.h"

enum { TABLE_MAX_BYTES = 64 << 20, PIECE = 4096, CLUSTER_BITS = 0x0fffffff };
enum { ROOT_ENTRIES_AT = 17, FAT16_TABLE_SECTORS_AT = 22, FLAGS_AT = 40, NOT_MIRRORED = 0x80 };

static int corrupt(struct fat *f, const char *what)
{
    return err_set(f->err, E_CORRUPT,
                   "the FAT volume is damaged (%s): run fsck.fat on it, or take a fresh image",
                   what);
}

static bool is_within(const struct fat_place *v, uint64_t at, size_t n)
{
    return at <= v->size_bytes && n <= v->size_bytes - at;
}

static int read_at(struct fat *f, uint64_t at, void *p, size_t n)
{
    const struct fat_place *v = f->place;
    size_t got = 0;
    int rc =
        is_within(v, at, n) ? v->disk->ops->read(v->disk->ctx, v->file, v->at + at, p, n, &got) : 0;
    if (rc == 0 && got < n)
        rc = -E_EOF;
    return rc < 0 ? err_set(f->err, -rc, "cannot read at byte %llu: %s",
                            (unsigned long long)(v->at + at), err_text(rc))
                  : 0;
}

int fat_write(struct fat *f, uint64_t at, const void *p, size_t n)
{
    const struct fat_place *v = f->place;
    int rc =
        is_within(v, at, n) ? v->disk->ops->write(v->disk->ctx, v->file, v->at + at, p, n) : -E_EOF;
    return rc < 0 ? err_set(f->err, -rc, "cannot write at byte %llu: %s",
                            (unsigned long long)(v->at + at), err_text(rc))
                  : 0;
}

int fat_sync(struct fat *f)
{
    int rc = f->place->disk->ops->sync(f->place->disk->ctx, f->place->file);
    return rc < 0 ? err_set(f->err, -rc, "cannot write: %s", err_text(rc)) : 0;
}

uint64_t fat_cluster_at(const struct fat *f, uint32_t cluster)
{
    return f->data_at + (uint64_t)(cluster - 2) * f->cluster_bytes;
}

static uint32_t next_of(const struct fat *f, uint32_t cluster)
{
    return le_get(f->table + (size_t)cluster * 4, 4) & CLUSTER_BITS;
}

void fat_set_next(struct fat *f, uint32_t cluster, uint32_t next)
{
    uint8_t *p = f->table + (size_t)cluster * 4;
    le_put(p, 4, (le_get(p, 4) & ~(uint64_t)CLUSTER_BITS) | next);
}

uint32_t fat_free_clusters(const struct fat *f)
{
    uint32_t count = 0, mask;
    le_put((uint8_t *)&mask, 4, CLUSTER_BITS); /* in the table's byte order */
    const uint32_t *entries = (const void *)f->table, bits = mask;
    for (uint32_t c = 2, end = f->end; c < end; c++)
        count += !(entries[c] & bits);
    return count;
}

/* The count is only a hint, and a volume need not have it. */
static int write_free_count(struct fat *f)
{
    uint8_t info[FAT_BOOT_BYTES];
    uint64_t at = (uint64_t)f->info_sector * f->sector_bytes;
    if (!at || at >= f->reserved_bytes)
        return 0;
    int rc = read_at(f, at, info, sizeof info);
    if (rc < 0 || le_get(info, 4) != FAT_INFO_LEAD ||
        le_get(info + FAT_INFO_MAGIC_AT, 4) != FAT_INFO_MAGIC)
        return rc;
    le_put(info + FAT_INFO_FREE_AT, 4, fat_free_clusters(f));
    le_put(info + FAT_INFO_NEXT_AT, 4, UINT32_MAX);
    return fat_write(f, at, info, sizeof info);
}

int fat_write_table(struct fat *f)
{
    uint8_t old[PIECE];
    int rc = write_free_count(f);
    for (uint32_t copy = 0; copy < f->tables; copy++)
        for (uint64_t at = 0; at < f->table_bytes && rc == 0; at += PIECE) {
            size_t n = f->table_bytes - at < PIECE ? (size_t)(f->table_bytes - at) : PIECE;
            uint64_t to = f->reserved_bytes + copy * f->table_bytes + at;
            rc = read_at(f, to, old, n);
            if (rc == 0 && memcmp(old, f->table + at, n) != 0)
                rc = fat_write(f, to, f->table + at, n);
        }
    return rc < 0 ? rc : fat_sync(f);
}

static int reserve(struct fat *f, uint32_t count, struct fat_chain *chain)
{
    chain->clusters = mem_calloc((size_t)count + 1, sizeof *chain->clusters);
    return chain->clusters ? 0 : err_set(f->err, E_NOMEM, "out of memory");
}

void fat_chain_done(struct fat_chain *chain)
{
    mem_free(chain->clusters);
    *chain = (struct fat_chain){0};
}

int fat_chain_follow(struct fat *f, uint32_t first, uint32_t max_count, struct fat_chain *chain)
{
    uint32_t count = 0;
    for (uint32_t c = first; first && c < FAT_CHAIN_END - 7; c = next_of(f, c))
        if (c < 2 || c >= f->end || count++ == max_count)
            return corrupt(f, "broken cluster chain");
    int rc = reserve(f, count, chain);
    for (uint32_t c = first; rc == 0 && chain->count < count; c = next_of(f, c))
        chain->clusters[chain->count++] = c;
    return rc;
}

int fat_chain_allocate(struct fat *f, uint64_t bytes, struct fat_chain *chain)
{
    uint64_t count = (bytes + f->cluster_bytes - 1) / f->cluster_bytes;
    if (count > fat_free_clusters(f))
        return err_set(f->err, E_NO_SPACE, "the FAT volume is full: %llu bytes are needed",
                       (unsigned long long)count * f->cluster_bytes);
    int rc = reserve(f, (uint32_t)count, chain);
    for (uint32_t c = 2; rc == 0 && chain->count < count; c++)
        if (!next_of(f, c))
            chain->clusters[chain->count++] = c;
    for (uint32_t i = 0; i < chain->count; i++)
        fat_set_next(f, chain->clusters[i],
                     i + 1 < chain->count ? chain->clusters[i + 1] : FAT_CHAIN_END);
    return rc;
}

/* The bytes of the adjacent clusters from *index on, which moves behind them. */
static size_t take_run(const struct fat *f, const struct fat_chain *chain, uint32_t *index)
{
    uint32_t start = (*index)++;
    while (*index < chain->count && chain->clusters[*index] == chain->clusters[*index - 1] + 1)
        ++*index;
    return (size_t)(*index - start) * f->cluster_bytes;
}

int fat_chain_read(struct fat *f, const struct fat_chain *chain, void *p, size_t n)
{
    int rc = 0;
    if (n > (uint64_t)chain->count * f->cluster_bytes)
        return corrupt(f, "broken cluster chain");
    for (uint32_t i = 0; n && rc == 0;) {
        uint64_t at = fat_cluster_at(f, chain->clusters[i]);
        size_t run = take_run(f, chain, &i), part = run < n ? run : n;
        rc = read_at(f, at, p, part);
        p = (char *)p + part;
        n -= part;
    }
    return rc;
}

int fat_chain_write(struct fat *f, const struct fat_chain *chain, struct str content)
{
    static const uint8_t zeros[PIECE];
    int rc = 0;
    for (uint32_t i = 0; i < chain->count && rc == 0;) {
        uint64_t at = fat_cluster_at(f, chain->clusters[i]);
        size_t run = take_run(f, chain, &i), done = run < content.n ? run : content.n;
        if (done)
            rc = fat_write(f, at, content.p, done);
        content = str_make(content.p + done, content.n - done);
        for (; done < run && rc == 0; done += PIECE)
            rc = fat_write(f, at + done, zeros, run - done < PIECE ? run - done : PIECE);
    }
    return rc < 0 ? rc : fat_sync(f);
}

static bool is_power_of_2(uint32_t n)
{
    return n && !(n & (n - 1));
}

static int read_boot_sector(struct fat *f)
{
    uint8_t boot[FAT_BOOT_BYTES];
    int rc = read_at(f, 0, boot, sizeof boot);
    if (rc < 0)
        return rc;
    f->sector_bytes = le_get(boot + FAT_SECTOR_BYTES_AT, 2);
    f->cluster_bytes = boot[FAT_CLUSTER_SECTORS_AT] * f->sector_bytes;
    f->reserved_bytes = le_get(boot + FAT_RESERVED_AT, 2) * f->sector_bytes;
    f->tables = boot[FAT_TABLES_AT];
    f->table_bytes = le_get(boot + FAT_TABLE_SECTORS_AT, 4) * f->sector_bytes;
    f->root = le_get(boot + FAT_ROOT_AT, 4);
    f->info_sector = le_get(boot + FAT_INFO_AT, 2);
    if (le_get(boot + FAT_SIGNATURE_AT, 2) != 0xaa55 || f->sector_bytes < 512 ||
        f->sector_bytes > 4096 || !is_power_of_2(f->cluster_bytes) ||
        le_get(boot + ROOT_ENTRIES_AT, 2) || le_get(boot + FAT16_TABLE_SECTORS_AT, 2) ||
        !f->table_bytes)
        return err_set(f->err, E_UNSUPPORTED, "the EFI system partition is not a FAT32 volume");
    if (boot[FLAGS_AT] & NOT_MIRRORED)
        return err_set(f->err, E_UNSUPPORTED,
                       "the FAT volume keeps one table only (its mirroring is off)");
    uint64_t size = le_get(boot + FAT_SECTORS_AT, 4) * f->sector_bytes;
    f->data_at = f->reserved_bytes + f->tables * f->table_bytes;
    if (!f->reserved_bytes || !f->tables || f->tables > 2 || f->table_bytes > TABLE_MAX_BYTES ||
        size > f->place->size_bytes || f->data_at >= size)
        return corrupt(f, "its sizes do not fit");
    uint64_t clusters = (size - f->data_at) / f->cluster_bytes, room = f->table_bytes / 4 - 2;
    f->end = (uint32_t)(clusters < room ? clusters : room) + 2;
    return 0;
}

int fat_open(struct fat *f)
{
    int rc = read_boot_sector(f);
    if (rc < 0)
        return rc;
    f->table = mem_alloc(f->table_bytes);
    return f->table ? read_at(f, f->reserved_bytes, f->table, f->table_bytes)
                    : err_set(f->err, E_NOMEM, "out of memory");
}

void fat_close(struct fat *f)
{
    mem_free(f->table);
    f->table = NULL;
}
