/* GUID partition tables: a damaged copy, a disk of another size, a power cut at every write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/gpt.h"

enum { DISK_BYTES = 1 << 20 };

static struct memory_disk {
    uint8_t bytes[DISK_BYTES];
    int sectors_left; /* until the power is cut; negative: never */
    struct gpt_disk disk;
} m;

static int read_at(void *ctx, uint64_t offset, void *p, size_t n)
{
    (void)ctx;
    assert_true(offset + n <= m.disk.sectors * m.disk.sector_bytes);
    memcpy(p, m.bytes + offset, n);
    return 0;
}

static int write_at(void *ctx, uint64_t offset, const void *p, size_t n)
{
    (void)ctx;
    assert_true(offset + n <= m.disk.sectors * m.disk.sector_bytes);
    for (size_t done = 0; done < n; done += 512) {
        if (m.sectors_left == 0)
            return -E_IO;
        m.sectors_left--;
        memcpy(m.bytes + offset + done, (const uint8_t *)p + done, 512);
    }
    return 0;
}

static int flush(void *ctx)
{
    (void)ctx;
    return 0;
}

/* On the first half of the memory, with the partition "data" in sectors 40 to 99. */
static struct gpt format(unsigned sector_bytes)
{
    struct gpt table = {.first_usable = 34};
    m = (struct memory_disk){
        .sectors_left = -1,
        .disk = {read_at, write_at, flush, NULL, DISK_BYTES / 2 / sector_bytes, sector_bytes}};
    m.bytes[450] = 0xee;
    gpt_set(&table, 2,
            &(struct gpt_partition){.type = {1}, .first = 40, .last = 99, .name = "data"});
    assert_int_equal(gpt_write(&m.disk, &table, NULL), 0);
    return table;
}

static uint64_t last_of_data(bool needs_write)
{
    struct gpt table;
    struct gpt_partition p;
    assert_int_equal(gpt_read(&m.disk, &table, NULL), 0);
    assert_int_equal(table.needs_write, needs_write);
    assert_int_equal(gpt_find(&table, "data", &p), 2);
    return p.last;
}

static void either_copy_is_enough(void **state)
{
    (void)state;
    for (unsigned sector = 512; sector <= 4096; sector *= 8) {
        const size_t places[] = {sector + 30, 2 * sector + 200, DISK_BYTES / 2 - sector + 30,
                                 DISK_BYTES / 2 - sector - 1};
        for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
            struct gpt table = format(sector);
            assert_int_equal(last_of_data(false), 99);
            m.bytes[places[i]] ^= 1;
            assert_int_equal(last_of_data(true), 99);
            assert_int_equal(gpt_write(&m.disk, &table, NULL), 0);
            assert_int_equal(last_of_data(false), 99);
        }
    }
}

static void a_leftover_backup_is_no_table(void **state)
{
    (void)state;
    struct gpt table = format(512);
    memset(m.bytes, 0, 1024);
    assert_int_equal(gpt_read(&m.disk, &table, NULL), -E_NOT_FOUND);
}

static void a_partition_must_fit(void **state)
{
    (void)state;
    struct gpt table = format(512);
    m.disk.sectors = 132;
    assert_int_equal(last_of_data(true), 99);
    assert_int_equal(gpt_write(&m.disk, &table, NULL), -E_NO_SPACE);
}

static void a_power_cut_leaves_the_old_or_the_new_table(void **state)
{
    (void)state;
    for (int damaged = 0; damaged < 2; damaged++)
        for (int cut = 0, rc = -E_IO; rc < 0; cut++) {
            struct gpt table = format(512);
            struct gpt_partition p;
            if (damaged)
                m.bytes[512] ^= 1;
            else
                m.disk.sectors *= 2;
            assert_true(gpt_get(&table, 2, &p));
            p.last = 900;
            gpt_set(&table, 2, &p);
            m.sectors_left = cut;
            rc = gpt_write(&m.disk, &table, NULL);
            assert_int_equal(gpt_read(&m.disk, &table, NULL), 0);
            assert_true(gpt_get(&table, 2, &p) && (p.last == 900 || (p.last == 99 && rc < 0)));
            assert_true(rc < 0 || !table.needs_write);
        }
}

static void guids_are_mixed_endian(void **state)
{
    char text[GPT_GUID_TEXT];
    (void)state;
    assert_string_equal(gpt_guid_format(gpt_type_esp, text),
                        "c12a7328-f81f-11d2-ba4b-00a0c93ec93b");
    assert_string_equal(gpt_guid_format(gpt_type_xbootldr, text),
                        "bc13c2ff-59e6-4262-a352-b275fd6f7172");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(either_copy_is_enough),
        cmocka_unit_test(a_leftover_backup_is_no_table),
        cmocka_unit_test(a_partition_must_fit),
        cmocka_unit_test(a_power_cut_leaves_the_old_or_the_new_table),
        cmocka_unit_test(guids_are_mixed_endian),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
