/* The installer: which disk it takes, and what a power cut leaves of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/port/disk_layout.h"
#include "machine/config/config.h"
#include "machine/install/installed_config.h"
#include "machine/install/selection.h"
#include "machine/install/volume.h"
#include "memory_disk.h"
#include "tests/lib/sweep.h"

static struct installer_id id_of(const char *config)
{
    return installer_id_of((const uint8_t[GPT_GUID]){1}, str_of(config));
}

static int install(struct memory_disk *d, const struct installer_id *id, struct target_layout *l)
{
    struct err err = {0};
    int rc = target_plan(&d->io, id, DISK_ESP_MIB * MIB, 0, l, &err);
    if (rc < 0 || (rc = target_begin(&d->io, l, &err)) < 0)
        return rc;
    struct fat_place esp = volume_of(&d->io, &l->esp);
    rc = fat_put(&esp, "EFI/BOOT/BOOTX64.EFI", STR("loader"), 0, &err);
    static const char grub[1024] = {'b', [512] = 'c'};
    if (rc == 0)
        rc = fat_put(&esp, "loader/bios/grub.img", str_make(grub, sizeof grub), 0, &err);
    return rc < 0 ? rc : target_finish(&d->io, l, false, &err);
}

static bool has_protective_mbr(const struct memory_disk *d)
{
    return d->bytes[450] == 0xee && d->bytes[510] == 0x55;
}

static void assert_complete(struct memory_disk *d)
{
    CLEANUP_BUF struct buf file;
    struct gpt table;
    struct gpt_partition p;
    uint64_t free_bytes;
    buf_init(&file, 100);
    assert_true(has_protective_mbr(d));
    const uint8_t *core = d->bytes + (size_t)d->bytes[0x5c] * 512;
    assert_int_equal(d->bytes[0] == 'b' && core[0] == 'c' && core[0x1f4] == d->bytes[0x5c] + 1,
                     d->io.sector_bytes == 512);
    assert_int_equal(gpt_read(&d->io, &table, NULL), 0);
    assert_false(table.needs_write);
    assert_int_equal(gpt_find(&table, PARTITION_ESP, &p), 1);
    struct fat_place place = volume_of(&d->io, &p);
    assert_int_equal(fat_get(&place, "efi/boot/bootx64.efi", &file, NULL), 0);
    struct gpt_partition boot;
    assert_int_equal(gpt_find(&table, PARTITION_BOOT, &boot), d->io.sector_bytes == 512 ? 3 : 0);
    place = volume_of(&d->io, d->io.sector_bytes == 512 ? &boot : &p);
    assert_int_equal(fat_free_bytes(&place, &free_bytes, NULL), 0);
    assert_true(free_bytes / d->io.sector_bytes >= 65525); /* or others take it for FAT16 */
}

static void a_power_cut_leaves_the_disk_as_it_was_unfinished_or_complete(void **state)
{
    const struct installer_id own = id_of("a"), other = id_of("b");
    struct target_layout layout;
    (void)state;
    for (int kind = 0; kind < 4; kind++)
        for (uint64_t nth = 1, cut = true; cut; nth += kind ? sweep_stride() : 1) {
            struct memory_disk d;
            memory_disk_init(&d, 1024, kind & 1 ? 4096 : 512);
            if (kind & 2)
                assert_int_equal(install(&d, &other, &layout), 0);
            enum target_content before = target_inspect(&d.io, &own);
            assert_int_equal(before, kind & 2 ? TARGET_KEELSON : TARGET_BLANK);
            d.cut_in = nth;
            cut = install(&d, &own, &layout) < 0;
            assert_int_equal(cut, d.off);
            memory_disk_power_on(&d, nth);
            enum target_content after = target_inspect(&d.io, &own);
            if (after == TARGET_UNFINISHED)
                assert_false(has_protective_mbr(&d));
            else if (after != TARGET_BLANK)
                assert_complete(&d);
            assert_true(after == TARGET_INSTALLED ||
                        (cut && (after == TARGET_UNFINISHED || (after == before && nth <= 2))));
            memory_disk_done(&d);
        }
}

static void an_installer_knows_its_own_disks_and_each_has_its_own_guids(void **state)
{
    const struct installer_id own = id_of("a"), edited = id_of("a\n");
    struct memory_disk d;
    struct target_layout first, second;
    (void)state;
    memory_disk_init(&d, 512, 512);
    assert_int_equal(install(&d, &own, &first), 0);
    assert_int_equal(install(&d, &own, &second), 0);
    assert_memory_not_equal(first.table.disk_guid, second.table.disk_guid, GPT_GUID);
    assert_memory_not_equal(first.esp.guid, second.esp.guid, GPT_GUID);
    assert_memory_not_equal(first.state.guid, second.state.guid, GPT_GUID);
    assert_int_equal(target_inspect(&d.io, &edited), TARGET_KEELSON);
    d.bytes[512] ^= 1; /* the backup table is enough */
    assert_int_equal(target_inspect(&d.io, &own), TARGET_INSTALLED);
    d.unreadable = true;
    assert_int_equal(target_inspect(&d.io, &own), TARGET_UNREADABLE);
    memory_disk_done(&d);
}

static void data_at_either_end_or_between_is_foreign(void **state)
{
    static const uint64_t places[] = {0, 510, 1080, 65600, MIB + 1080, 300 * MIB, 600 * MIB - 8192};
    const struct installer_id own = id_of("a");
    (void)state;
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        struct memory_disk d;
        memory_disk_init(&d, 600, 512);
        d.bytes[places[i]] = 1;
        assert_int_equal(target_inspect(&d.io, &own), TARGET_FOREIGN);
        assert_int_equal(d.writes, 0);
        memory_disk_done(&d);
    }
}

static void a_small_disk_is_refused_with_the_minimum(void **state)
{
    const struct installer_id own = id_of("a");
    struct target_layout layout;
    struct err err = {0};
    (void)state;
    struct gpt_disk disk = {.sectors = 511 * 2048, .sector_bytes = 512};
    assert_int_equal(target_plan(&disk, &own, DISK_ESP_MIB * MIB, 0, &layout, &err), -E_NO_SPACE);
    assert_non_null(strstr(err.text, "512 MiB"));
    disk = (struct gpt_disk){.sectors = (ARCH_IS_ARM64 ? 624 : 654) * 256, .sector_bytes = 4096};
    assert_int_equal(target_plan(&disk, &own, DISK_ESP_MIB * MIB, 0, &layout, &err), -E_NO_SPACE);
    assert_non_null(strstr(err.text, ARCH_IS_ARM64 ? "625 MiB" : "655 MiB"));
}

static struct install_candidate disks[] = {
    {"/dev/sda", "Stick", "U1", 32000000000, true, false, TARGET_KEELSON},
    {"/dev/nvme0n1", "Fast SSD  (980)", "S5GX", 500107862016, false, false, TARGET_BLANK},
    {"/dev/sdb", "Slow", "001", 4000787030016, false, false, TARGET_FOREIGN},
    {"/dev/sdc", "Slow", "002", 4000787030016, false, false, TARGET_KEELSON},
    {"/dev/sdd", "", "003", 1000000000, false, false, TARGET_UNFINISHED},
    {"/dev/sde", "", "004", 2000000000, false, true, TARGET_BLANK},
    {"/dev/sdf", "", "005", 2000000000, false, false, TARGET_UNREADABLE},
};

/* The path of the chosen disk, or the message. */
static void assert_choice(const char *install, const char *expected)
{
    CLEANUP_ARENA struct arena a;
    static struct config c;
    struct disk_selector selector;
    struct json *root;
    struct err err = {0};
    const struct install_candidate *chosen = NULL;
    arena_init(&a, MIB);
    const char *text = arena_printf(&a, "install: {%s}", install);
    if (config_parse("keelson.yaml", str_of(text), &c, &err) == 0) {
        assert_int_equal(json_parse(&a, str_of(c.install), NULL, &root, NULL), 0);
        const struct json *disk = json_get(root, "disk");
        assert_null(disk_selector_parse(&disk, &selector));
        chosen = selection_choose(disks, sizeof disks / sizeof disks[0], &selector,
                                  json_path_bool(root, "wipe", false), &err);
    }
    if (chosen ? !cstr_eq(chosen->path, expected)
               : expected[0] == '/' || !strstr(err.text, expected))
        fail_msg("%s: %s", install, chosen ? chosen->path : err.text);
}

static void the_selector_must_match_one_disk_that_may_be_written(void **state)
{
    static const char *const cases[][2] = {
        {"disk: /dev/nvme0n1", "/dev/nvme0n1"},
        {"disk: {path: /dev/nvme0n1}", "/dev/nvme0n1"},
        {"disk: {size: 500GB}", "/dev/nvme0n1"},
        {"disk: {size: 500 GB}", "/dev/nvme0n1"},
        {"disk: {size: '> 10 GiB, < 1 TB'}", "/dev/nvme0n1"},
        {"disk: {size: 5 00G}", "a size like"},
        {"disk: {size: '>= 10G, < 1Ti'}", "/dev/nvme0n1"},
        {"disk: {size: '<=1G'}", "/dev/sdd"},
        {"disk: {size: '<1G'}", "matches no disk"},
        {"disk: {size: 450G}", "matches no disk"},
        {"disk: {model: 'fast ssd (980)'}", "/dev/nvme0n1"},
        {"disk: {model: Fast_SSD*, serial: s5g?}", "/dev/nvme0n1"},
        {"disk: {model: Fast}", "matches no disk"},
        {"disk: {model: Slow}, wipe: true", "matches 2 disks"},
        {"disk: /dev/sda, wipe: true", "matches no disk"},
        {"disk: {serial: '001'}", "holds other data"},
        {"disk: {serial: '001'}, wipe: true", "/dev/sdb"},
        {"disk: {serial: '002'}", "holds another Keelson node"},
        {"disk: {serial: '002'}, wipe: true", "/dev/sdc"},
        {"disk: /dev/sde, wipe: true", "is read-only"},
        {"disk: /dev/sdf, wipe: true", "is unreadable"},
        {"disk: {serial: 001}, wipe: true", "/dev/sdb"},
        {"disk: {size: 500}", "a size like"},
        {"disk: {size: '>2T,<1T'}", "a size like"},
        {"disk: {wwid: x}", "'wwid': expected one of path"},
        {"disk: {}", "a mapping with path"},
        {"disk: sda", "the path of a disk"},
        {"wipe: true", "the key 'disk'"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_choice(cases[i][0], cases[i][1]);
    disks[3].content = TARGET_INSTALLED; /* and it has another name at this boot */
    assert_choice("disk: /dev/sdb, wipe: true", "/dev/sdc");
}

static void the_installed_configuration_has_no_install(void **state)
{
    static const char *const cases[][2] = {
        {"# a\nname: x\ninstall:\n  disk: /dev/sda\n\n  wipe: true\n# b\nendpoint: e:1\n",
         "# a\nname: x\n# b\nendpoint: e:1\n"},
        {"name: x\r\ninstall: {disk: /dev/sda}", "name: x\r\n"},
        {"install:\n# c\n  disk: /dev/sda\nname: x\n", "name: x\n"},
        {"{name: x, install: {disk: /dev/sda}}", "name: x\n"},
        {"install: {disk: /dev/sda}\n", "{}\n"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CLEANUP_BUF struct buf out;
        buf_init(&out, 1000);
        assert_int_equal(installed_config(str_of(cases[i][0]), &out, NULL), 0);
        assert_string_equal(buf_cstr(&out), cases[i][1]);
    }
}

static void only_a_bios_gets_an_active_mbr_and_a_grown_disk_keeps_it(void **state)
{
    const struct installer_id id = id_of("a");
    struct target_layout layout;
    struct memory_disk d;
    (void)state;
    memory_disk_init(&d, 1024, 512);
    for (int bios = 1; bios >= 0; bios--) { /* the second installation replaces the first */
        d.io.sectors -= 2048;
        assert_int_equal(target_plan(&d.io, &id, DISK_ESP_MIB * MIB, 0, &layout, NULL), 0);
        assert_int_equal(target_begin(&d.io, &layout, NULL), 0);
        assert_int_equal(target_finish(&d.io, &layout, bios, NULL), 0);
        d.io.sectors += 2048;
        assert_int_equal(gpt_write(&d.io, &layout.table, NULL), 0);
        assert_int_equal(gpt_read(&d.io, &layout.table, NULL), 0);
        assert_false(layout.table.needs_write);
        assert_int_equal(d.bytes[446], bios ? 0x80 : 0);
    }
    memory_disk_done(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_power_cut_leaves_the_disk_as_it_was_unfinished_or_complete),
        cmocka_unit_test(an_installer_knows_its_own_disks_and_each_has_its_own_guids),
        cmocka_unit_test(data_at_either_end_or_between_is_foreign),
        cmocka_unit_test(only_a_bios_gets_an_active_mbr_and_a_grown_disk_keeps_it),
        cmocka_unit_test(a_small_disk_is_refused_with_the_minimum),
        cmocka_unit_test(the_selector_must_match_one_disk_that_may_be_written),
        cmocka_unit_test(the_installed_configuration_has_no_install),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
