/* Migration, with programs of a few kilobytes. tests/boot/migrate_disk_long.py has a real disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/base/arch.h"
#include "lib/codec/little_endian.h"
#include "lib/port/crypto.h"
#include "lib/port/disk_layout.h"
#include "machine/install/migration.h"
#include "machine/install/volume.h"
#include "memory_disk.h"
#include "tests/lib/sweep.h"

#define TRIAL "EFI/Linux/keelson-1-0.2.0+1.efi"

enum { PROGRAM_BYTES = 3000, MACHINE_AT = 68, CERTIFICATES_AT = 236, FS_AT = 35 * MIB + 1024 };

struct world {
    struct memory_disk disk;
    uint8_t old[PROGRAM_BYTES], kernel[PROGRAM_BYTES], loader[PROGRAM_BYTES];
    char sums[1000];
    struct migration_files files;
    struct migration m;
    struct err err;
};

/* version NULL: a boot loader. */
static void make_program(uint8_t *p, const char *version)
{
    memset(p, version ? version[2] : 'L', PROGRAM_BYTES);
    memset(p, 0, 600);
    memcpy(p, "MZ", 2);
    p[0x3c] = 64;
    memcpy(p + 64, "PE\0\0", 4);
    le_put(p + 68, 2, ARCH_PE_MACHINE);
    p[70] = version ? 2 : 0;
    p[84] = 240;
    memcpy(p + 328, ".osrel", 6);
    le_put(p + 344, 4, 100);
    le_put(p + 348, 4, 500);
    memcpy(p + 368, ".linux", 6);
    snprintf((char *)p + 500, 100, "ID=keelson\nVERSION_ID=%s\n", version ? version : "");
}

static int verify(struct world *w)
{
    int n = 0;
    for (int i = MIGRATION_SUMS + 1; i < MIGRATION_FILE__COUNT; i++) {
        uint8_t digest[SHA256_BYTES];
        char hex[2 * SHA256_BYTES + 1];
        sha256_of(w->files.content[i], digest);
        hex_encode(hex, digest, sizeof digest);
        n += sprintf(w->sums + n, "%s  %s\n", hex, migration_file_name((enum migration_file)i));
    }
    w->files.content[MIGRATION_SUMS] = str_of(w->sums);
    return migration_files_verify(&w->files, &w->err);
}

static struct fat_place place_of(struct world *w, const char *name)
{
    struct gpt table;
    struct gpt_partition p = {0};
    assert_int_equal(gpt_read(&w->disk.io, &table, NULL), 0);
    return gpt_find(&table, name, &p) ? volume_of(&w->disk.io, &p) : (struct fat_place){0};
}

static void put(struct world *w, const char *partition, const char *path, struct str content)
{
    struct fat_place place = place_of(w, partition);
    assert_int_equal(fat_put(&place, path, content, 0, NULL), 0);
}

static bool holds(struct world *w, const char *partition, const char *path, struct str content)
{
    CLEANUP_BUF struct buf file;
    struct fat_place place = place_of(w, partition);
    buf_init(&file, MIB);
    return place.disk && fat_get(&place, path, &file, NULL) == 0 && str_eq(buf_str(&file), content);
}

/* A disk of 300 MiB, as release a5e3c93 leaves it. */
static void setup(struct world *w, uint64_t state_mib, uint64_t fs_mib)
{
    struct gpt table = {.first_usable = 2048};
    *w = (struct world){.m = {.disk = &w->disk.io, .files = &w->files}};
    memory_disk_init(&w->disk, 300, 512);
    struct gpt_partition esp = volume_new_partition(PARTITION_ESP, gpt_type_esp, 2048, 34 * 2048);
    struct gpt_partition state =
        volume_new_partition(PARTITION_STATE, gpt_type_linux, 35 * 2048, state_mib * 2048);
    gpt_set(&table, 1, &esp);
    gpt_set(&table, 2, &state);
    gpt_make_protective_mbr(&w->disk.io, w->disk.bytes);
    assert_int_equal(gpt_write(&w->disk.io, &table, NULL), 0);
    assert_int_equal(volume_format(&w->disk.io, &esp, PARTITION_ESP, NULL), 0);
    le_put(w->disk.bytes + FS_AT + 0x4, 4, fs_mib * 1024);
    le_put(w->disk.bytes + FS_AT + 0xc, 4, fs_mib * 512);
    le_put(w->disk.bytes + FS_AT + 0x38, 2, 0xef53);
    make_program(w->old, "0.1.0");
    make_program(w->kernel, "0.2.0");
    make_program(w->loader, NULL);
    put(w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER, str_make(w->old, PROGRAM_BYTES));
    put(w, PARTITION_ESP, "keelson.yaml", STR("name: old\n"));
    w->files.content[MIGRATION_LOADER] = str_make(w->loader, PROGRAM_BYTES);
    w->files.content[MIGRATION_KERNEL] = str_make(w->kernel, PROGRAM_BYTES);
    w->files.content[MIGRATION_SYSTEM] = STR("the system image");
    w->files.content[MIGRATION_VERITY] = STR("0123456789abcdef0123 1\n");
    assert_int_equal(verify(w), 0);
}

static int migrate(struct world *w)
{
    int rc = migration_check(&w->m, &w->err);
    return rc < 0 || w->m.state == MIGRATION_PENDING || w->m.state == MIGRATION_DONE
               ? rc
               : migration_apply(&w->m, &w->err);
}

static bool boots_old(struct world *w)
{
    return holds(w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER, str_make(w->old, PROGRAM_BYTES)) &&
           holds(w, PARTITION_ESP, "keelson.yaml", STR("name: old\n"));
}

static bool has_fallback(struct world *w)
{
    return holds(w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER,
                 w->files.content[MIGRATION_LOADER]) &&
           holds(w, PARTITION_ESP, "loader/loader.conf", STR("timeout 0\nauto-entries no\n")) &&
           holds(w, PARTITION_ESP, "keelson.yaml", STR("name: old\n")) &&
           holds(w, PARTITION_ESP, "EFI/Linux/keelson-0.1.0.efi", str_make(w->old, PROGRAM_BYTES));
}

static bool boots_new(struct world *w)
{
    return has_fallback(w) && holds(w, PARTITION_BOOT, TRIAL, w->files.content[MIGRATION_KERNEL]) &&
           holds(w, PARTITION_BOOT, "system/0123456789abcdef.img", STR("the system image"));
}

/* Leaves only a kernel image of this name in the second slot, as the boot loader or the node do. */
static void rename_trial(struct world *w, const char *path)
{
    assert_int_equal(volume_format(&w->disk.io, &w->m.boot, VOLUME_BOOT_LABEL, NULL), 0);
    put(w, PARTITION_BOOT, path, w->files.content[MIGRATION_KERNEL]);
}

static void a_power_cut_boots_the_old_or_the_new_and_it_can_be_repeated(void **state)
{
    static struct world w;
    (void)state;
    for (int again = 0; again < 2; again++)
        for (uint64_t nth = 1, cut = true; cut; nth += sweep_stride()) {
            setup(&w, 200, 200);
            if (again) {
                assert_int_equal(migrate(&w), 0);
                rename_trial(&w, "EFI/Linux/keelson-1-0.2.0+0-1.efi");
            }
            w.disk.cut_in = nth;
            cut = migrate(&w) < 0;
            assert_int_equal(cut, w.disk.off);
            memory_disk_power_on(&w.disk, nth);
            if (!boots_new(&w)) {
                assert_true(cut && (again ? has_fallback(&w) : boots_old(&w)));
                assert_false(again &&
                             holds(&w, PARTITION_BOOT, TRIAL, w.files.content[MIGRATION_KERNEL]));
                assert_int_equal(migrate(&w), 0);
                assert_true(boots_new(&w));
            }
            assert_int_equal(place_of(&w, PARTITION_STATE).size_bytes, 200 * MIB);
            memory_disk_done(&w.disk);
        }
}

static void assert_refused(struct world *w, const char *message)
{
    uint64_t writes = w->disk.writes;
    assert_true(migrate(w) < 0);
    if (!strstr(w->err.text, message))
        fail_msg("%s", w->err.text);
    assert_int_equal(w->disk.writes, writes);
    memory_disk_done(&w->disk);
}

static void it_is_repeated_only_after_a_failed_trial_and_by_another_attempt(void **state)
{
    static struct world w;
    (void)state;
    setup(&w, 200, 200);
    assert_int_equal(migrate(&w), 0);
    assert_int_equal(migrate(&w), 0);
    assert_int_equal(w.m.state, MIGRATION_PENDING);
    rename_trial(&w, "EFI/Linux/keelson-1-0.2.0.efi");
    assert_int_equal(migrate(&w), 0);
    assert_int_equal(w.m.state, MIGRATION_DONE);
    rename_trial(&w, "EFI/Linux/keelson-1-0.2.0+0-1.efi");
    put(&w, PARTITION_BOOT, "system/attempt", STR("first"));
    w.m.attempt = "second";
    assert_int_equal(migration_check(&w.m, &w.err), 0);
    assert_int_equal(w.m.state, MIGRATION_FAILED_BEFORE);
    w.m.attempt = "first";
    assert_refused(&w, "did not pass its trial");
}

static void a_full_partition_gives_way_only_if_its_file_system_was_shrunk(void **state)
{
    static struct world w;
    (void)state;
    setup(&w, 264, 264);
    assert_refused(&w, "Enlarge it to 364 MiB");
    setup(&w, 264, 201);
    assert_refused(&w, "by 1 MiB");
    setup(&w, 264, 200);
    assert_int_equal(migrate(&w), 0);
    assert_true(boots_new(&w));
    assert_int_equal(place_of(&w, PARTITION_STATE).size_bytes, 200 * MIB);
    memory_disk_done(&w.disk);
}

static void what_cannot_work_is_refused_before_any_write(void **state)
{
    static struct world w;
    static char large[63 * MIB];
    (void)state;
    setup(&w, 200, 200);
    put(&w, PARTITION_ESP, "keelson.yaml", STR("nmae: x\n"));
    assert_refused(&w, "keelson.yaml: line 1");
    setup(&w, 200, 200);
    w.old[CERTIFICATES_AT] = 8;
    put(&w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER, str_make(w.old, PROGRAM_BYTES));
    assert_refused(&w, "Secure Boot");
    setup(&w, 200, 200);
    put(&w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER, w.files.content[MIGRATION_KERNEL]);
    assert_refused(&w, "not version 0.1.0");
    setup(&w, 200, 200);
    put(&w, PARTITION_ESP, "EFI/BOOT/" ARCH_EFI_LOADER, w.files.content[MIGRATION_LOADER]);
    assert_refused(&w, "neither Keelson's kernel image");
    setup(&w, 200, 200);
    put(&w, PARTITION_ESP, "backup", str_make(large, fat_capacity_bytes(34 * MIB, 512) - 9000));
    assert_refused(&w, "KEELSON-ESP is full");
    setup(&w, 200, 200);
    w.files.content[MIGRATION_SYSTEM] = str_make(large, sizeof large);
    assert_refused(&w, "does not fit KEELSON-BOOT");
    setup(&w, 200, 200);
    w.m.state_free_bytes = &(uint64_t){MIB};
    assert_refused(&w, "free for the system image");
    setup(&w, 200, 200);
    w.disk.bytes[FS_AT + 0x38] = 0;
    assert_refused(&w, "no ext4 file system");
}

static void a_disk_that_changes_what_was_written_keeps_the_old_release(void **state)
{
    static struct world w;
    (void)state;
    setup(&w, 200, 200);
    assert_int_equal(migrate(&w), 0);
    const uint8_t *copy = memmem(w.disk.bytes + 235 * MIB, 2 * MIB, w.kernel, PROGRAM_BYTES);
    assert_non_null(copy);
    uint64_t at = (uint64_t)(copy - w.disk.bytes) + 1000;
    memory_disk_done(&w.disk);
    setup(&w, 200, 200);
    w.disk.bad_at = at;
    assert_int_equal(migrate(&w), -E_IO);
    assert_true(boots_old(&w));
    memory_disk_done(&w.disk);
}

static void damaged_and_foreign_files_are_refused(void **state)
{
    static struct world w;
    (void)state;
    setup(&w, 200, 200);
    w.files.content[MIGRATION_SYSTEM].n--;
    assert_int_equal(migration_files_verify(&w.files, &w.err), -E_CORRUPT);
    w.kernel[MACHINE_AT + 1] = 0x50; /* RISC-V */
    assert_int_equal(verify(&w), -E_UNSUPPORTED);
    make_program(w.kernel, "0.2/0");
    assert_int_equal(verify(&w), -E_INVALID);
    make_program(w.kernel, NULL);
    assert_int_equal(verify(&w), -E_INVALID);
    memory_disk_done(&w.disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_power_cut_boots_the_old_or_the_new_and_it_can_be_repeated),
        cmocka_unit_test(it_is_repeated_only_after_a_failed_trial_and_by_another_attempt),
        cmocka_unit_test(a_full_partition_gives_way_only_if_its_file_system_was_shrunk),
        cmocka_unit_test(what_cannot_work_is_refused_before_any_write),
        cmocka_unit_test(a_disk_that_changes_what_was_written_keeps_the_old_release),
        cmocka_unit_test(damaged_and_foreign_files_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
