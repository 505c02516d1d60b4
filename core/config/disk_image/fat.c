/*
 * See fat.h. The first FAT is held in memory and written where it differs. The order keeps what is there:
 * 1. content into free clusters, their chain into the FATs; 2. the directory entry, which lies within one
 * sector, names the new chain; 3. the old chain is overwritten and freed. Each step is durable before the
 * next: an interruption costs free space at most, which any fsck gives back.
 */
#include "config/disk_image/fat.h"

#include <string.h>
#include <time.h>

#include "base/mem.h"

enum { ENTRY = 32, MOST_SLOTS = 65536, MOST_TABLE = 64 * 1024 * 1024, PIECE = 4096 };
enum { ATTRIBUTES = 11, LONG_NAME = 0x0f, VOLUME = 0x08, ARCHIVE = 0x20 }; /* of an entry */
#define CHAIN_END 0x0fffffffu
#define CLUSTER_BITS 0x0fffffffu

struct fat {
    const struct fat_place *place;
    uint32_t sector, cluster; /* bytes */
    uint32_t tables, reserved, info, root;
    uint64_t table_bytes, data; /* data: where cluster 2 begins, within the volume */
    uint32_t end;               /* clusters are 2 to end - 1 */
    uint8_t *table;
    uint8_t *dir; /* the root directory, and the clusters that it is in */
    uint32_t *dir_chain;
    uint32_t dir_clusters;
    struct err *err;
};

static uint32_t get(const uint8_t *p, int bytes)
{
    uint32_t v = 0;
    for (int i = bytes - 1; i >= 0; i--)
        v = v << 8 | p[i];
    return v;
}

static void put(uint8_t *p, int bytes, uint32_t v)
{
    for (int i = 0; i < bytes; i++)
        p[i] = (uint8_t)(v >> (8 * i));
}

static int corrupt(struct fat *f, const char *what)
{
    return err_set(f->err, E_CORRUPT, "the FAT volume is damaged (%s): run fsck.fat on it, or take a fresh image", what);
}

/* ---- the volume's bytes ---- */

static int read_at(const struct fat_place *v, uint64_t at, void *p, size_t n, struct err *err)
{
    size_t got;
    int rc = at > v->size_bytes || n > v->size_bytes - at ? -E_EOF
                                                          : v->disk->ops->read(v->disk->ctx, v->file, v->at + at, p, n, &got);
    if (rc == 0 && got < n)
        rc = -E_EOF;
    return rc < 0 ? err_set(err, -rc, "cannot read at byte %llu: %s", (unsigned long long)(v->at + at), err_text(rc)) : 0;
}

static int write_at(struct fat *f, uint64_t at, const void *p, size_t n)
{
    const struct fat_place *v = f->place;
    int rc = at > v->size_bytes || n > v->size_bytes - at ? -E_EOF : v->disk->ops->write(v->disk->ctx, v->file, v->at + at, p, n);
    return rc < 0 ? err_set(f->err, -rc, "cannot write at byte %llu: %s", (unsigned long long)(v->at + at), err_text(rc)) : 0;
}

static int sync_all(struct fat *f)
{
    int rc = f->place->disk->ops->sync(f->place->disk->ctx, f->place->file);
    return rc < 0 ? err_set(f->err, -rc, "cannot write: %s", err_text(rc)) : 0;
}

static uint64_t cluster_at(const struct fat *f, uint32_t n)
{
    return f->data + (uint64_t)(n - 2) * f->cluster;
}

/* ---- the table ---- */

static uint32_t next_of(const struct fat *f, uint32_t n)
{
    return get(f->table + (size_t)n * 4, 4) & CLUSTER_BITS;
}

static void set_next(struct fat *f, uint32_t n, uint32_t next)
{
    uint8_t *p = f->table + (size_t)n * 4;
    put(p, 4, (get(p, 4) & ~CLUSTER_BITS) | next);
}

/* Every copy, where it differs. */
static int write_table(struct fat *f)
{
    uint8_t old[PIECE];
    int rc = 0;
    for (uint32_t copy = 0; copy < f->tables; copy++)
        for (uint64_t at = 0; at < f->table_bytes && rc == 0; at += PIECE) {
            size_t n = f->table_bytes - at < PIECE ? (size_t)(f->table_bytes - at) : PIECE;
            uint64_t to = f->reserved + copy * f->table_bytes + at;
            rc = read_at(f->place, to, old, n, f->err);
            if (rc == 0 && memcmp(old, f->table + at, n) != 0)
                rc = write_at(f, to, f->table + at, n);
        }
    return rc < 0 ? rc : sync_all(f);
}

/* The clusters of a chain into list (room for most), or -E_CORRUPT. */
static int walk(struct fat *f, uint32_t first, uint32_t most, uint32_t *list, uint32_t *ret_count)
{
    uint32_t n = 0;
    for (uint32_t c = first; c < CHAIN_END - 7; c = next_of(f, c)) {
        if (c < 2 || c >= f->end || n == most)
            return corrupt(f, "broken cluster chain");
        list[n++] = c;
    }
    *ret_count = n;
    return 0;
}

/* A chain of count clusters that were free, in memory only. */
static int allocate(struct fat *f, uint32_t count, uint32_t *list)
{
    uint32_t n = 0;
    for (uint32_t c = 2; c < f->end && n < count; c++)
        if (!next_of(f, c))
            list[n++] = c;
    if (n < count)
        return err_set(f->err, E_NO_SPACE, "the FAT volume is full: %llu bytes are needed",
                       (unsigned long long)count * f->cluster);
    for (uint32_t i = 0; i < count; i++)
        set_next(f, list[i], i + 1 < count ? list[i + 1] : CHAIN_END);
    return 0;
}

/* What is free is a hint of the volume's, beside the boot sector. */
static int write_info(struct fat *f)
{
    uint8_t info[512];
    uint32_t free_count = 0;
    if (!f->info || read_at(f->place, (uint64_t)f->info * f->sector, info, sizeof info, f->err) < 0 ||
        get(info, 4) != 0x41615252 || get(info + 484, 4) != 0x61417272)
        return 0;
    for (uint32_t c = 2; c < f->end; c++)
        free_count += !next_of(f, c);
    put(info + 488, 4, free_count);
    put(info + 492, 4, ~0u);
    return write_at(f, (uint64_t)f->info * f->sector, info, sizeof info);
}

/* ---- opening ---- */

static bool power_of_2(uint32_t n)
{
    return n && !(n & (n - 1));
}

static int read_boot(struct fat *f)
{
    uint8_t boot[512];
    int rc = read_at(f->place, 0, boot, sizeof boot, f->err);
    if (rc < 0)
        return rc;
    f->sector = get(boot + 11, 2);
    f->cluster = boot[13] * f->sector;
    f->reserved = get(boot + 14, 2) * f->sector;
    f->tables = boot[16];
    f->table_bytes = (uint64_t)get(boot + 36, 4) * f->sector;
    f->root = get(boot + 44, 4);
    f->info = get(boot + 48, 2);
    if (get(boot + 510, 2) != 0xaa55 || f->sector < 512 || f->sector > 4096 || !power_of_2(f->sector) ||
        !power_of_2(boot[13]) || get(boot + 17, 2) || get(boot + 22, 2) || !f->table_bytes)
        return err_set(f->err, E_UNSUPPORTED, "the EFI system partition is not a FAT32 volume");
    if (get(boot + 40, 2) & 0x80)
        return err_set(f->err, E_UNSUPPORTED, "the FAT volume keeps one table only (its mirroring is off)");
    uint64_t size = (uint64_t)get(boot + 32, 4) * f->sector;
    f->data = f->reserved + f->tables * f->table_bytes;
    if (!f->reserved || !f->tables || f->tables > 2 || f->table_bytes > MOST_TABLE || size > f->place->size_bytes ||
        f->data >= size)
        return corrupt(f, "its sizes do not fit");
    uint64_t clusters = (size - f->data) / f->cluster, room = f->table_bytes / 4 - 2;
    f->end = (uint32_t)(clusters < room ? clusters : room) + 2;
    return 0;
}

static int read_dir(struct fat *f)
{
    uint32_t most = MOST_SLOTS * ENTRY / f->cluster + 1;
    f->dir_chain = mem_calloc(most + 1, sizeof *f->dir_chain); /* one more: the directory may grow */
    if (!f->dir_chain)
        return err_set(f->err, E_NOMEM, "out of memory");
    int rc = walk(f, f->root, most, f->dir_chain, &f->dir_clusters);
    if (rc == 0 && !f->dir_clusters)
        rc = corrupt(f, "it has no root directory");
    if (rc < 0)
        return rc;
    f->dir = mem_zalloc((size_t)(f->dir_clusters + 1) * f->cluster);
    if (!f->dir)
        return err_set(f->err, E_NOMEM, "out of memory");
    for (uint32_t i = 0; i < f->dir_clusters && rc == 0; i++)
        rc = read_at(f->place, cluster_at(f, f->dir_chain[i]), f->dir + (size_t)i * f->cluster, f->cluster, f->err);
    return rc;
}

static int open_volume(struct fat *f)
{
    int rc = read_boot(f);
    if (rc < 0)
        return rc;
    f->table = mem_alloc(f->table_bytes);
    if (!f->table)
        return err_set(f->err, E_NOMEM, "out of memory");
    rc = read_at(f->place, f->reserved, f->table, f->table_bytes, f->err);
    return rc < 0 ? rc : read_dir(f);
}

/* ---- the directory ---- */

static const uint8_t long_at[FAT_NAME] = {1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30};

static uint32_t slots(const struct fat *f)
{
    return f->dir_clusters * (f->cluster / ENTRY);
}

static char lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c + 32) : c;
}

static uint8_t short_sum(const uint8_t *entry)
{
    uint8_t sum = 0;
    for (int i = 0; i < 11; i++)
        sum = (uint8_t)((sum << 7 | sum >> 1) + entry[i]);
    return sum;
}

/* A long name of one entry, with the short one that it belongs to behind it. */
static bool is_named(const uint8_t *e, const char *name)
{
    size_t n = strlen(name);
    if (e[0] != 0x41 || e[ATTRIBUTES] != LONG_NAME || e[13] != short_sum(e + ENTRY))
        return false;
    for (size_t i = 0; i < FAT_NAME; i++) {
        uint32_t c = get(e + long_at[i], 2);
        if (i < n ? c > 127 || lower((char)c) != lower(name[i]) : i == n && c)
            return false;
    }
    return true;
}

static int write_slot(struct fat *f, uint32_t slot)
{
    uint32_t each = f->cluster / ENTRY;
    uint64_t at = cluster_at(f, f->dir_chain[slot / each]) + (uint64_t)(slot % each) * ENTRY;
    return write_at(f, at, f->dir + (size_t)slot * ENTRY, ENTRY);
}

/* Another cluster of empty slots, durable. */
static int grow_dir(struct fat *f)
{
    uint32_t last = f->dir_chain[f->dir_clusters - 1], *more = &f->dir_chain[f->dir_clusters];
    if (slots(f) >= MOST_SLOTS)
        return err_set(f->err, E_NO_SPACE, "the root directory of the FAT volume is full");
    int rc = allocate(f, 1, more);
    if (rc == 0)
        rc = write_at(f, cluster_at(f, *more), f->dir + (size_t)f->dir_clusters * f->cluster, f->cluster);
    if (rc == 0)
        rc = write_table(f); /* the new cluster ends a chain before another leads to it */
    if (rc < 0)
        return rc;
    set_next(f, last, *more);
    f->dir_clusters++;
    return write_table(f);
}

/* Two free slots beside each other; behind the last that was ever used, all are. */
static int find_room(struct fat *f, uint32_t *ret_slot)
{
    bool unused = false, before = false;
    for (uint32_t i = 0; i < slots(f); i++) {
        uint8_t *e = f->dir + (size_t)i * ENTRY;
        if (unused)
            memset(e, 0, ENTRY);
        unused |= !e[0];
        bool is_free = unused || e[0] == 0xe5;
        if (is_free && before) {
            *ret_slot = i - 1;
            return 0;
        }
        before = is_free;
    }
    int rc = grow_dir(f);
    *ret_slot = slots(f) - f->cluster / ENTRY - before;
    return rc;
}

/* KEELSO~1.YAM: the first of these that nobody has. */
static void make_short(const struct fat *f, const char *name, uint8_t *entry)
{
    const char *dot = strrchr(name, '.');
    size_t stem = dot ? (size_t)(dot - name) : strlen(name);
    bool taken = true;
    memset(entry, ' ', 11);
    for (size_t i = 0; i < 6 && i < stem; i++)
        entry[i] = (uint8_t)(lower(name[i]) >= 'a' && lower(name[i]) <= 'z' ? lower(name[i]) - 32 : '_');
    for (size_t i = 0; dot && i < 3 && dot[1 + i]; i++)
        entry[8 + i] = (uint8_t)(lower(dot[1 + i]) >= 'a' && lower(dot[1 + i]) <= 'z' ? lower(dot[1 + i]) - 32 : '_');
    entry[6] = '~';
    for (char digit = '1'; taken && digit <= '9'; digit++) {
        entry[7] = (uint8_t)digit;
        taken = false;
        for (uint32_t i = 0; i < slots(f) && f->dir[(size_t)i * ENTRY]; i++)
            taken |= memcmp(f->dir + (size_t)i * ENTRY, entry, 11) == 0;
    }
}

/* Both entries in memory, the long name on the volume already: without the short one it is nobody's. */
static int make_entries(struct fat *f, const char *name, uint32_t *ret_short)
{
    uint32_t slot;
    int rc = find_room(f, &slot);
    if (rc < 0)
        return rc;
    uint8_t *e = f->dir + (size_t)slot * ENTRY, *s = e + ENTRY;
    size_t n = strlen(name);
    bool was_last = !s[0];
    memset(e, 0, (size_t)2 * ENTRY);
    if (was_last && slot + 2 < slots(f)) { /* the end moves: whatever lies behind it stays there */
        memset(s + ENTRY, 0, ENTRY);
        rc = write_slot(f, slot + 2);
    }
    if (was_last && rc == 0)
        rc = write_slot(f, slot + 1);
    make_short(f, name, s);
    s[ATTRIBUTES] = ARCHIVE;
    e[0] = 0x41;
    e[ATTRIBUTES] = LONG_NAME;
    e[13] = short_sum(s);
    for (size_t i = 0; i < FAT_NAME; i++)
        put(e + long_at[i], 2, i < n ? (uint8_t)name[i] : i == n ? 0 : 0xffff);
    *ret_short = slot + 1;
    return rc < 0 ? rc : write_slot(f, slot);
}

static void point(uint8_t *entry, uint32_t cluster, uint32_t size, int64_t now_s)
{
    time_t now = (time_t)now_s;
    struct tm t;
    if (!gmtime_r(&now, &t) || t.tm_year < 80) /* FAT's first day: a clock that was never set */
        t = (struct tm){.tm_year = 80, .tm_mday = 1};
    uint32_t date = (uint32_t)((t.tm_year - 80) << 9 | (t.tm_mon + 1) << 5 | t.tm_mday);
    put(entry + 20, 2, cluster >> 16);
    put(entry + 22, 2, (uint32_t)(t.tm_hour << 11 | t.tm_min << 5 | t.tm_sec / 2));
    put(entry + 24, 2, date);
    put(entry + 26, 2, cluster & 0xffff);
    put(entry + 28, 4, size);
}

/* ---- the file ---- */

static int write_content(struct fat *f, struct str content, const uint32_t *list, uint32_t count)
{
    CLEANUP_FREE uint8_t *piece = mem_alloc(f->cluster);
    int rc = piece ? 0 : err_set(f->err, E_NOMEM, "out of memory");
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        size_t n = content.n < f->cluster ? content.n : f->cluster;
        memset(piece, 0, f->cluster);
        if (n)
            memcpy(piece, content.p, n);
        content = str_make(content.p + n, content.n - n);
        rc = write_at(f, cluster_at(f, list[i]), piece, f->cluster);
    }
    if (piece)
        mem_wipe(piece, f->cluster);
    return rc < 0 ? rc : sync_all(f);
}

static int drop_old(struct fat *f, const uint32_t *list, uint32_t count)
{
    int rc = count ? write_content(f, str_make("", 0), list, count) : 0;
    for (uint32_t i = 0; i < count; i++)
        set_next(f, list[i], 0);
    if (rc == 0 && (rc = write_table(f)) == 0)
        rc = write_info(f);
    return rc < 0 ? rc : sync_all(f);
}

/* The slot of its short entry; 0: there is none. */
static uint32_t find_file(const struct fat *f, const char *name)
{
    for (uint32_t i = 0; i + 1 < slots(f) && f->dir[(size_t)i * ENTRY]; i++)
        if (is_named(f->dir + (size_t)i * ENTRY, name))
            return i + 1;
    return 0;
}

static int get_file(struct fat *f, const char *name, struct buf *out)
{
    uint32_t slot = find_file(f, name);
    if (!slot)
        return err_set(f->err, E_NOT_FOUND, "there is no %s", name);
    const uint8_t *entry = f->dir + (size_t)slot * ENTRY;
    uint32_t cluster = get(entry + 20, 2) << 16 | get(entry + 26, 2), left = get(entry + 28, 4);
    CLEANUP_FREE char *piece = mem_alloc(f->cluster);
    int rc = piece ? 0 : err_set(f->err, E_NOMEM, "out of memory");
    while (left && rc == 0) {
        uint32_t n = left < f->cluster ? left : f->cluster;
        if (cluster < 2 || cluster >= f->end)
            rc = corrupt(f, "broken cluster chain");
        else if ((rc = read_at(f->place, cluster_at(f, cluster), piece, n, f->err)) == 0) {
            buf_append_str(out, str_make(piece, n));
            rc = out->failed ? err_set(f->err, E_TOO_LARGE, "%s is too large", name) : 0;
            cluster = next_of(f, cluster);
            left -= n;
        }
    }
    if (piece)
        mem_wipe(piece, f->cluster);
    return rc;
}

static int put_file(struct fat *f, const char *name, struct str content, int64_t now_s)
{
    uint32_t count = (uint32_t)((content.n + f->cluster - 1) / f->cluster), old_count = 0, slot = find_file(f, name);
    CLEANUP_FREE uint32_t *list = mem_calloc(count, sizeof *list), *old = mem_calloc(f->end, sizeof *old);
    if (!list || !old)
        return err_set(f->err, E_NOMEM, "out of memory");
    uint8_t *entry = f->dir + (size_t)slot * ENTRY;
    uint32_t first = slot ? get(entry + 20, 2) << 16 | get(entry + 26, 2) : 0;
    if (slot && entry[ATTRIBUTES] & (VOLUME | 0x10))
        return err_set(f->err, E_EXISTS, "%s is a directory there", name);
    int rc = first ? walk(f, first, f->end, old, &old_count) : 0;
    if (rc == 0)
        rc = allocate(f, count, list);
    if (rc == 0)
        rc = write_content(f, content, list, count);
    if (rc == 0)
        rc = write_table(f);
    if (rc == 0 && !slot)
        rc = make_entries(f, name, &slot);
    if (rc < 0)
        return rc;
    point(f->dir + (size_t)slot * ENTRY, list[0], (uint32_t)content.n, now_s);
    rc = write_slot(f, slot);
    if (rc == 0)
        rc = sync_all(f);
    return rc < 0 ? rc : drop_old(f, old, old_count);
}

static void close_volume(struct fat *f)
{
    mem_free(f->table);
    mem_free(f->dir);
    mem_free(f->dir_chain);
}

int fat_get(const struct fat_place *place, const char *name, struct buf *out, struct err *err)
{
    struct fat f = {.place = place, .err = err};
    int rc = open_volume(&f);
    if (rc == 0)
        rc = get_file(&f, name, out);
    close_volume(&f);
    return rc;
}

int fat_put(const struct fat_place *place, const char *name, struct str content, int64_t now_s, struct err *err)
{
    struct fat f = {.place = place, .err = err};
    int rc = open_volume(&f);
    if (rc == 0)
        rc = put_file(&f, name, content, now_s);
    close_volume(&f);
    return rc;
}
