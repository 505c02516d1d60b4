/* One file in a FAT32 volume: the old content or the new one whatever happens, and damaged volumes are
 * refused. That other programs read it too is shown by tests/golden/program_test.py. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "lib/base/mem.h"
#include "machine/config/disk_image/esp_secrets.h"
#include "tests/unit/controlplane/store/sim_disk.c" /* a disk that forgets */

/* Sectors; a cluster is one. Each of two FATs has one, for 126 clusters from the third entry on. */
enum { RESERVED = 4, FATS = 2, DATA = RESERVED + FATS, CLUSTERS = 126, SECTORS = DATA + CLUSTERS, SLOTS = SECTOR / 32 };
static const char name[] = "keelson.yaml";

struct volume {
    struct sim_disk *sim;
    struct disk disk;
    struct fat_place place;
};

static void put_le(uint8_t *p, int bytes, uint32_t v)
{
    for (int i = 0; i < bytes; i++)
        p[i] = (uint8_t)(v >> (8 * i));
}

static uint32_t get_le(const uint8_t *p, int bytes)
{
    uint32_t v = 0;
    for (int i = bytes - 1; i >= 0; i--)
        v = v << 8 | p[i];
    return v;
}

/* Empty, or with a root directory whose one cluster is full of other files. */
static void format(uint8_t *v, bool full)
{
    memset(v, 0, (size_t)SECTORS * SECTOR);
    put_le(v + 11, 2, SECTOR);
    v[13] = 1;
    put_le(v + 14, 2, RESERVED);
    v[16] = FATS;
    put_le(v + 32, 4, SECTORS);
    put_le(v + 36, 4, 1);
    put_le(v + 44, 4, 2);
    put_le(v + 510, 2, 0xaa55);
    for (size_t i = 0; i < FATS; i++) {
        put_le(v + (RESERVED + i) * SECTOR, 4, 0x0ffffff8);
        put_le(v + (RESERVED + i) * SECTOR + 4, 4, 0x0fffffff);
        put_le(v + (RESERVED + i) * SECTOR + 8, 4, 0x0fffffff);
    }
    for (size_t i = 0; full && i < SLOTS; i++)
        snprintf((char *)v + DATA * SECTOR + i * 32, 12, "OTHER%02zu TXT", i);
}

static void make(struct volume *v, const uint8_t *bytes)
{
    v->sim = sim_disk_new(1);
    v->disk = sim_disk_port(v->sim);
    v->place = (struct fat_place){.disk = &v->disk, .size_bytes = (uint64_t)SECTORS * SECTOR};
    assert_int_equal(v->disk.ops->open(v->disk.ctx, "image", true, &v->place.file), 0);
    assert_int_equal(v->disk.ops->write(v->disk.ctx, v->place.file, 0, bytes, (size_t)SECTORS * SECTOR), 0);
    assert_int_equal(v->disk.ops->sync(v->disk.ctx, v->place.file), 0);
    assert_int_equal(v->disk.ops->sync_dir(v->disk.ctx), 0);
}

static void drop(struct volume *v)
{
    v->disk.ops->close(v->disk.ctx, v->place.file);
    sim_disk_free(v->sim);
}

/* The machine loses power and comes back. */
static void crash(struct volume *v)
{
    v->disk.ops->close(v->disk.ctx, v->place.file);
    sim_disk_crash(v->sim);
    assert_int_equal(v->disk.ops->open(v->disk.ctx, "image", false, &v->place.file), 0);
}

/* Reads as a driver does that knows short names only. Returns what the file has; "" when there is none. */
static const char *content(struct volume *v)
{
    static char text[8192];
    static uint8_t b[SECTORS * SECTOR];
    size_t n;
    text[0] = 0;
    assert_int_equal(v->disk.ops->read(v->disk.ctx, v->place.file, 0, b, sizeof b, &n), 0);
    assert_int_equal(n, sizeof b);
    for (uint32_t dir = 2; dir < 0x0ffffff8; dir = get_le(b + RESERVED * SECTOR + dir * 4, 4)) {
        assert_in_range(dir, 2, CLUSTERS + 1);
        for (uint8_t *e = b + (DATA + dir - 2) * SECTOR, *end = e + SECTOR; e < end; e += 32) {
            if (!e[0])
                return text;
            if (memcmp(e, "KEELSO~1YAM", 11) != 0 || e[11] != 0x20)
                continue;
            uint32_t size = get_le(e + 28, 4), at = 0;
            for (uint32_t c = get_le(e + 26, 2); c < 0x0ffffff8; c = get_le(b + RESERVED * SECTOR + c * 4, 4), at += SECTOR) {
                assert_in_range(c, 3, CLUSTERS + 1);
                memcpy(text + at, b + (DATA + c - 2) * SECTOR, SECTOR);
            }
            assert_in_range(size, at - SECTOR + 1, at);
            text[size] = 0;
            return text;
        }
    }
    return text;
}

static struct str old_text(void)
{
    static char text[1300];
    memset(text, 'o', sizeof text - 1);
    return str_of(text);
}

static struct str new_text(void)
{
    static char text[2600];
    memset(text, 'n', sizeof text - 1);
    return str_of(text);
}

static void it_is_made_and_replaced(void **state)
{
    uint8_t bytes[SECTORS * SECTOR];
    (void)state;
    for (int full = 0; full < 2; full++) {
        struct volume v;
        struct err err = {0};
        format(bytes, full);
        make(&v, bytes);
        for (int i = 0; i < 100; i++) { /* more than there is room for, if what is old were kept */
            struct str text = i % 2 ? new_text() : old_text();
            assert_int_equal(fat_put(&v.place, name, text, 1766021400, &err), 0);
            assert_string_equal(content(&v), text.p);
        }
        size_t n;
        const char *all = sim_disk_file_bytes(v.sim, 0, &n);
        assert_null(memmem(all, n, "oooo", 4)); /* it may have been a key */
        drop(&v);
    }
}

static void power_goes_at_each_operation(void **state)
{
    uint8_t bytes[SECTORS * SECTOR];
    (void)state;
    for (int full = 0; full < 2; full++)
        for (int replaced = 0; replaced < 2; replaced++) {
            bool died = true;
            for (uint64_t nth = 1; died; nth++) {
                struct volume v;
                struct err err = {0};
                format(bytes, full);
                make(&v, bytes);
                if (replaced)
                    assert_int_equal(fat_put(&v.place, name, old_text(), 0, &err), 0);
                sim_disk_die_at(v.sim, nth);
                int rc = fat_put(&v.place, name, new_text(), 0, &err);
                died = sim_disk_dead(v.sim);
                assert_int_equal(rc < 0, died);
                crash(&v);
                const char *text = content(&v);
                if (!died || strcmp(text, replaced ? old_text().p : "") != 0)
                    assert_string_equal(text, new_text().p);
                assert_int_equal(fat_put(&v.place, name, new_text(), 0, &err), 0);
                assert_string_equal(content(&v), new_text().p);
                drop(&v);
                assert_in_range(nth, 1, 200);
            }
        }
}

static void what_does_not_fit_changes_nothing(void **state)
{
    static char much[CLUSTERS * SECTOR];
    uint8_t bytes[SECTORS * SECTOR];
    struct volume v;
    struct err err = {0};
    (void)state;
    format(bytes, false);
    make(&v, bytes);
    assert_int_equal(fat_put(&v.place, name, old_text(), 0, &err), 0);
    assert_int_equal(fat_put(&v.place, name, str_make(much, sizeof much), 0, &err), -E_NO_SPACE);
    assert_string_equal(content(&v), old_text().p);
    drop(&v);
}

/* Each byte of boot sector, table and directory in turn; the volume's end holds whatever is done. */
static void damage_is_refused_or_harmless(void **state)
{
    uint8_t bytes[SECTORS * SECTOR];
    (void)state;
    for (size_t at = 0; at < (DATA + 1) * SECTOR; at++)
        for (int value = 0; value < 256; value += 255) {
            struct volume v;
            struct err err = {0};
            if (at >= 64 && at < 500) /* means nothing */
                continue;
            format(bytes, false);
            bytes[at] = (uint8_t)value;
            make(&v, bytes);
            int rc = fat_put(&v.place, name, old_text(), 0, &err);
            assert_true(rc == 0 || err.code);
            assert_int_equal(sim_disk_used(v.sim), (uint64_t)SECTORS * SECTOR);
            drop(&v);
        }
}

static bool is_secret(const void *ctx, const char *path, bool secret)
{
    (void)ctx, (void)path;
    return secret;
}

static void secrets_are_erased_and_firmware_stays(void **state)
{
    const struct { const char *path; struct str content; } files[] = {
        {"keelson.yaml", STR("SECRET")}, {"ADMIN~1.KUB", STR("SECRET")}, {".Trashes/keelson.yaml~", STR("SECRET")},
        {"monday", STR("KEELBAK1 SECRET")}, {"EFI/old.txt", STR("join:\n  token: SECRET")},
        {"config.txt", STR("arm_64bit=1")}, {"overlays/a.dtbo", STR("tree")}, {"u-boot.bin", STR("\1\0PRIVATE KEY-----")},
        {"EFI/Linux/keelson-1-1.0.0-a.yaml.efi", STR("kernel")},
    };
    enum { SECRETS = 5, FILES = sizeof files / sizeof files[0] };
    static uint8_t bytes[SECTORS * SECTOR];
    (void)state;
    for (uint64_t nth = 1, cut = true; cut; nth++) {
        struct volume v;
        CLEANUP_BUF struct buf text;
        size_t n;
        buf_init(&text, 1000);
        format(bytes, false);
        make(&v, bytes);
        for (size_t i = 0; i < FILES; i++)
            assert_int_equal(fat_put(&v.place, files[i].path, files[i].content, 0, NULL), 0);
        assert_int_equal(esp_secrets_list(&v.place, &text, NULL), 0);
        assert_string_equal(buf_cstr(&text), "keelson.yaml\nADMIN~1.KUB\n.Trashes/keelson.yaml~\nmonday\nEFI/old.txt\n");
        sim_disk_die_at(v.sim, nth);
        const int count = esp_secrets_erase(&v.place, is_secret, NULL, NULL);
        cut = count < 0;
        assert_true(cut || count == SECRETS);
        crash(&v);
        assert_true(!cut || esp_secrets_erase(&v.place, is_secret, NULL, NULL) >= 0);
        crash(&v);
        assert_int_equal(v.disk.ops->read(v.disk.ctx, v.place.file, 0, bytes, sizeof bytes, &n), 0);
        assert_null(memmem(bytes, n, "SECRET", 6));
        for (size_t i = SECRETS; i < FILES; i++) {
            buf_clear(&text);
            assert_int_equal(fat_get(&v.place, files[i].path, &text, NULL), 0);
            assert_true(str_eq(buf_str(&text), files[i].content));
        }
        drop(&v);
    }
}

/* Such as two words of one length in Cyrillic. The first file of each pair is no secret. */
static void names_outside_ascii_hide_no_secret(void **state)
{
    static const char *const pairs[][2] = {{"\xe0.txt", "\xe1.txt"}, {"x/notes", "y/notes"}, {"x/one", "y/two"}};
    static uint8_t bytes[SECTORS * SECTOR];
    (void)state;
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        struct volume v;
        size_t n;
        format(bytes, false);
        make(&v, bytes);
        assert_int_equal(fat_put(&v.place, pairs[i][0], STR("HARMLESS"), 0, NULL), 0);
        assert_int_equal(fat_put(&v.place, pairs[i][1], STR("token: SECRET"), 0, NULL), 0);
        for (int slot = 0; i && slot < 2; slot++) /* the first letter of both directories' long names */
            assert_int_equal(v.disk.ops->write(v.disk.ctx, v.place.file, DATA * SECTOR + slot * 64 + 2, "\4", 1), 0);
        assert_int_equal(esp_secrets_erase(&v.place, is_secret, NULL, NULL), 1);
        assert_int_equal(v.disk.ops->read(v.disk.ctx, v.place.file, 0, bytes, sizeof bytes, &n), 0);
        assert_null(memmem(bytes, n, "SECRET", 6));
        assert_non_null(memmem(bytes, n, "HARMLESS", 8));
        drop(&v);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_made_and_replaced),
        cmocka_unit_test(power_goes_at_each_operation),
        cmocka_unit_test(what_does_not_fit_changes_nothing),
        cmocka_unit_test(damage_is_refused_or_harmless),
        cmocka_unit_test(secrets_are_erased_and_firmware_stays),
        cmocka_unit_test(names_outside_ascii_hide_no_secret),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
