/*
 * Directories and long names. See fat_int.h. A long name is a sequence of entries before the short
 * entry, and means nothing without it; so the short entry is written last.
 */
#include <ctype.h>
#include <stdio.h>
#include <time.h>

#include "lib/codec/little_endian.h"
#include "machine/config/disk_image/fat_int.h"

enum { SLOTS_MAX = 65536, DELETED = 0xe5, STEM = 8, ALIASES_MAX = 999 };
enum { LONG_NAME = 0x0f, LONG_LAST = 0x40, LONG_UNITS = 13, LONG_CHECKSUM_AT = 13 };
enum { CREATED_AT = 14, ACCESSED_AT = 18 };
enum { FIRST_HIGH_AT = 20, TIME_AT = 22, DATE_AT = 24, FIRST_LOW_AT = 26, SIZE_AT = 28 };

static const uint8_t unit_at[LONG_UNITS] = {1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30};

static uint32_t slot_count(const struct fat *f, const struct fat_directory *d)
{
    return d->chain.count * (f->cluster_bytes / FAT_ENTRY);
}

static uint8_t *entry_at(const struct fat_directory *d, uint32_t slot)
{
    return d->entries + (size_t)slot * FAT_ENTRY;
}

void fat_directory_done(struct fat_directory *d)
{
    fat_chain_done(&d->chain);
    mem_free(d->entries);
    d->entries = NULL;
}

int fat_directory_load(struct fat *f, uint32_t first, struct fat_directory *d)
{
    fat_directory_done(d);
    int rc = fat_chain_follow(f, first, SLOTS_MAX * FAT_ENTRY / f->cluster_bytes + 1, &d->chain);
    if (rc < 0)
        return rc;
    if (!d->chain.count)
        return err_set(f->err, E_CORRUPT, "the FAT volume has a directory without clusters");
    size_t bytes = (size_t)d->chain.count * f->cluster_bytes;
    d->entries = mem_alloc(bytes);
    return d->entries ? fat_chain_read(f, &d->chain, d->entries, bytes)
                      : err_set(f->err, E_NOMEM, "out of memory");
}

static uint8_t checksum(const uint8_t *short_name)
{
    uint8_t sum = 0;
    for (int i = 0; i < FAT_SHORT_NAME; i++)
        sum = (uint8_t)((sum << 7 | sum >> 1) + short_name[i]);
    return sum;
}

static char printable(unsigned c)
{
    return c >= ' ' && c <= '~' ? (char)c : '?';
}

static bool read_long_name(const struct fat_directory *d, uint32_t slot, char *name)
{
    uint8_t sum = checksum(entry_at(d, slot));
    for (uint32_t part = 1; part <= slot && part <= FAT_NAME / LONG_UNITS; part++) {
        const uint8_t *e = entry_at(d, slot - part);
        if (e[FAT_ATTRIBUTES_AT] != LONG_NAME || (uint32_t)(e[0] & ~LONG_LAST) != part ||
            e[LONG_CHECKSUM_AT] != sum)
            return false;
        for (int i = 0; i < LONG_UNITS; i++) {
            unsigned unit = (unsigned)le_get(e + unit_at[i], 2);
            *name++ = unit ? printable(unit) : 0;
        }
        *name = 0;
        if (e[0] & LONG_LAST)
            return true;
    }
    return false;
}

static void read_short_name(const uint8_t *e, char *name)
{
    for (int i = 0; i < FAT_SHORT_NAME; i++) {
        if (i == STEM && e[i] != ' ')
            *name++ = '.';
        if (e[i] != ' ')
            *name++ = printable(e[i]);
    }
    *name = 0;
}

bool fat_directory_next(const struct fat *f, const struct fat_directory *d, uint32_t *cursor,
                        struct fat_file *file)
{
    while (*cursor < slot_count(f, d) && entry_at(d, *cursor)[0]) {
        uint32_t slot = (*cursor)++;
        const uint8_t *e = entry_at(d, slot);
        if (e[0] == DELETED || e[0] == '.' || (e[FAT_ATTRIBUTES_AT] & FAT_VOLUME_LABEL))
            continue;
        file->slot = slot;
        file->attributes = e[FAT_ATTRIBUTES_AT];
        file->first = (uint32_t)(le_get(e + FIRST_HIGH_AT, 2) << 16 | le_get(e + FIRST_LOW_AT, 2));
        file->size_bytes = (uint32_t)le_get(e + SIZE_AT, 4);
        if (!read_long_name(d, slot, file->name))
            read_short_name(e, file->name);
        return true;
    }
    return false;
}

bool fat_directory_find(const struct fat *f, const struct fat_directory *d, struct str name,
                        struct fat_file *file)
{
    for (uint32_t cursor = 0; fat_directory_next(f, d, &cursor, file);)
        if (str_eq_nocase(str_of(file->name), name))
            return true;
    return false;
}

static int write_slot(struct fat *f, const struct fat_directory *d, uint32_t slot)
{
    uint32_t each = f->cluster_bytes / FAT_ENTRY;
    uint64_t at = fat_cluster_at(f, d->chain.clusters[slot / each]) + (slot % each) * FAT_ENTRY;
    return fat_write(f, at, entry_at(d, slot), FAT_ENTRY);
}

static void describe(uint8_t *e, const struct fat_file *file, int64_t now_s)
{
    time_t now = (time_t)now_s;
    struct tm t;
    if (!gmtime_r(&now, &t) || t.tm_year < 80) /* FAT's first day, for a clock that was never set */
        t = (struct tm){.tm_year = 80, .tm_mday = 1};
    e[FAT_ATTRIBUTES_AT] = file->attributes;
    le_put(e + FIRST_HIGH_AT, 2, file->first >> 16);
    le_put(e + TIME_AT, 2, (unsigned)(t.tm_hour << 11 | t.tm_min << 5 | t.tm_sec / 2));
    le_put(e + DATE_AT, 2, (unsigned)((t.tm_year - 80) << 9 | (t.tm_mon + 1) << 5 | t.tm_mday));
    /* EDK II refuses to rename a file with an invalid date, and so to count a boot. */
    memcpy(e + CREATED_AT, e + TIME_AT, 4);
    memcpy(e + ACCESSED_AT, e + DATE_AT, 2);
    le_put(e + FIRST_LOW_AT, 2, file->first);
    le_put(e + SIZE_AT, 4, file->size_bytes);
}

int fat_directory_update(struct fat *f, struct fat_directory *d, const struct fat_file *file,
                         int64_t now_s)
{
    describe(entry_at(d, file->slot), file, now_s);
    int rc = write_slot(f, d, file->slot);
    return rc < 0 ? rc : fat_sync(f);
}

/* The new cluster is empty and ends a chain before the directory leads to it. */
static int grow(struct fat *f, struct fat_directory *d)
{
    __attribute__((cleanup(fat_chain_done))) struct fat_chain more = {0};
    if (slot_count(f, d) >= SLOTS_MAX)
        return err_set(f->err, E_NO_SPACE, "a directory of the FAT volume is full");
    int rc = fat_chain_allocate(f, 1, &more);
    if (rc < 0 || (rc = fat_chain_write(f, &more, STR(""))) < 0 || (rc = fat_write_table(f)) < 0)
        return rc;
    fat_set_next(f, d->chain.clusters[d->chain.count - 1], more.clusters[0]);
    rc = fat_write_table(f);
    return rc < 0 ? rc : fat_directory_load(f, d->chain.clusters[0], d);
}

/* Behind the first entry that begins with 0 all are free, whatever they hold; they are cleared
 * before that end can move. */
static int clear_unused(struct fat *f, struct fat_directory *d)
{
    bool unused = false, written = false;
    int rc = 0;
    for (uint32_t slot = 0; slot < slot_count(f, d) && rc == 0; slot++) {
        uint8_t *e = entry_at(d, slot);
        if (unused && e[0]) {
            memset(e, 0, FAT_ENTRY);
            rc = write_slot(f, d, slot);
            written = true;
        }
        unused |= !e[0];
    }
    return rc == 0 && written ? fat_sync(f) : rc;
}

static int find_room(struct fat *f, struct fat_directory *d, uint32_t count, uint32_t *ret_first)
{
    int rc = clear_unused(f, d);
    for (uint32_t slot = 0, adjacent = 0; rc == 0; slot++) {
        if (slot == slot_count(f, d) && (rc = grow(f, d)) < 0)
            break;
        uint8_t mark = entry_at(d, slot)[0];
        adjacent = !mark || mark == DELETED ? adjacent + 1 : 0;
        if (adjacent == count) {
            *ret_first = slot + 1 - count;
            break;
        }
    }
    return rc;
}

static void put_upper(uint8_t *to, size_t room, struct str text)
{
    for (size_t i = 0; i < room && i < text.n; i++)
        to[i] = (uint8_t)(isalnum((unsigned char)text.p[i]) ? toupper(text.p[i]) : '_');
}

/* KEELSO~1.YAM for keelson.yaml; number 0: without the tail. */
static void make_short_name(struct str name, int number, uint8_t ret_name[FAT_SHORT_NAME])
{
    const char *dot = memrchr(name.p, '.', name.n);
    size_t stem = dot ? (size_t)(dot - name.p) : name.n;
    char tail[16] = "";
    size_t n = number ? (size_t)snprintf(tail, sizeof tail, "~%d", number) : 0;
    memset(ret_name, ' ', FAT_SHORT_NAME);
    put_upper(ret_name, STEM - n, str_make(name.p, stem));
    memcpy(ret_name + (stem < STEM - n ? stem : STEM - n), tail, n);
    if (dot)
        put_upper(ret_name + STEM, FAT_SHORT_NAME - STEM, str_make(dot + 1, name.n - stem - 1));
}

static bool is_taken(const struct fat *f, const struct fat_directory *d, const uint8_t *short_name)
{
    for (uint32_t slot = 0; slot < slot_count(f, d) && entry_at(d, slot)[0]; slot++)
        if (memcmp(entry_at(d, slot), short_name, FAT_SHORT_NAME) == 0)
            return true;
    return false;
}

static void make_long_entry(uint8_t *e, struct str name, uint32_t part, uint8_t sum)
{
    memset(e, 0, FAT_ENTRY);
    e[0] = (uint8_t)(part | ((size_t)part * LONG_UNITS >= name.n ? LONG_LAST : 0));
    e[FAT_ATTRIBUTES_AT] = LONG_NAME;
    e[LONG_CHECKSUM_AT] = sum;
    for (size_t i = 0, at = (size_t)(part - 1) * LONG_UNITS; i < LONG_UNITS; i++, at++)
        le_put(e + unit_at[i], 2, at < name.n ? (uint8_t)name.p[at] : at == name.n ? 0 : 0xffff);
}

int fat_directory_add(struct fat *f, struct fat_directory *d, struct str name,
                      struct fat_file *file, int64_t now_s)
{
    uint8_t entry[FAT_ENTRY] = {0};
    char as_read[FAT_SHORT_NAME + 2];
    uint32_t first = 0, parts = 0;
    make_short_name(name, 0, entry);
    read_short_name(entry, as_read);
    for (int number = 1; (!parts && !str_is(name, as_read)) || is_taken(f, d, entry); number++) {
        if (number > ALIASES_MAX)
            return err_set(f->err, E_NO_SPACE, "too many names are like " STR_FMT, STR_ARG(name));
        make_short_name(name, number, entry);
        parts = (uint32_t)(name.n + LONG_UNITS - 1) / LONG_UNITS;
    }
    int rc = find_room(f, d, parts + 1, &first);
    for (uint32_t i = 0; rc == 0 && i < parts; i++) {
        make_long_entry(entry_at(d, first + i), name, parts - i, checksum(entry));
        rc = write_slot(f, d, first + i);
    }
    if (rc < 0 || (rc = fat_sync(f)) < 0)
        return rc;
    file->slot = first + parts;
    memcpy(entry_at(d, file->slot), entry, FAT_ENTRY);
    return fat_directory_update(f, d, file, now_s);
}

int fat_directory_remove(struct fat *f, struct fat_directory *d, const struct fat_file *file)
{
    entry_at(d, file->slot)[0] = DELETED;
    int rc = write_slot(f, d, file->slot);
    if (rc == 0)
        rc = fat_sync(f); /* else the file could survive under its short name */
    for (uint32_t slot = file->slot; rc == 0 && slot--;) {
        if (entry_at(d, slot)[FAT_ATTRIBUTES_AT] != LONG_NAME || entry_at(d, slot)[0] == DELETED)
            break;
        entry_at(d, slot)[0] = DELETED;
        rc = write_slot(f, d, slot);
    }
    return rc < 0 ? rc : fat_sync(f);
}

int fat_directory_create(struct fat *f, struct fat_directory *d, struct str name,
                         struct fat_file *file, int64_t now_s)
{
    __attribute__((cleanup(fat_chain_done))) struct fat_chain chain = {0};
    uint8_t dots[2][FAT_ENTRY] = {".          ", "..         "};
    uint32_t parent = d->chain.clusters[0];
    int rc = fat_chain_allocate(f, sizeof dots, &chain);
    if (rc < 0)
        return rc;
    *file = (struct fat_file){.attributes = FAT_DIRECTORY, .first = parent == f->root ? 0 : parent};
    describe(dots[1], file, now_s);
    file->first = chain.clusters[0];
    describe(dots[0], file, now_s);
    if ((rc = fat_chain_write(f, &chain, str_make(dots, sizeof dots))) < 0 ||
        (rc = fat_write_table(f)) < 0)
        return rc;
    return fat_directory_add(f, d, name, file, now_s);
}
