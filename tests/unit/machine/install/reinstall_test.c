/* Reinstalling a node: what it keeps, what it refuses, and what a power cut leaves of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/port/disk_layout.h"
#include "machine/install/reinstall.h"
#include "machine/install/volume.h"
#include "memory_disk.h"
#include "tests/lib/sweep.h"

#define LOADER     "EFI/BOOT/BOOTX64.EFI"
#define OLD_KERNEL "EFI/Linux/keelson-7-1.2.0.efi"
#define OLD_ENTRY  "loader/entries/keelson-7.1.conf"
#define KERNEL     "EFI/Linux/keelson-1-1.3.0.efi"
#define COUNT(a)   (sizeof(a) / sizeof(a)[0])

enum { SAMPLE = 11 }; /* variants get a power cut at one of so many steps */

static const char old_grub[1024] = {'o', [512] = 'o'}, grub[1024] = {'n', [512] = 'n'};
static const char kernel[3000] = "kernel";
static const struct reinstall_file release[] = {
    {LOADER, {"new loader", 10}},
    {KERNEL, {kernel, sizeof kernel}},
    {"loader/bios/grub.img", {grub, sizeof grub}},
};

struct node {
    struct memory_disk d;
    struct target_layout layout;
    struct fat_place esp, slot_b;
    struct gpt_disk watched; /* d.io, but a write to the state partition fails the test */
    struct reinstall r;
};

static int write_outside_state(void *ctx, uint64_t at, const void *p, size_t n)
{
    struct node *node = ctx; /* d is its first member */
    const uint64_t sector = node->d.io.sector_bytes;
    assert_true(at + n <= node->layout.state.first * sector ||
                at >= (node->layout.state.last + 1) * sector);
    return node->d.io.write(ctx, at, p, n);
}

static void put(const struct fat_place *place, const char *path, struct str content)
{
    assert_int_equal(fat_put(place, path, content, 0, NULL), 0);
}

static bool has(const struct fat_place *place, const char *path, struct str content)
{
    CLEANUP_BUF struct buf file;
    buf_init(&file, (size_t)64 * MIB);
    return fat_get(place, path, &file, NULL) == 0 && str_eq(buf_str(&file), content);
}

static void node_init(struct node *n, unsigned sector_bytes)
{
    struct target_layout *l = &n->layout;
    memory_disk_init(&n->d, 1024, sector_bytes);
    assert_int_equal(target_plan(&n->d.io, &(struct installer_id){0}, 34 * MIB, 0, l, NULL), 0);
    assert_int_equal(target_begin(&n->d.io, l, NULL), 0);
    l->state.attributes = STATE_ATTRIBUTE_IN_USE;
    gpt_set(&l->table, 2, &l->state);
    n->esp = volume_of(&n->d.io, &l->esp);
    n->slot_b = l->boot.first ? volume_of(&n->d.io, &l->boot) : n->esp;
    put(&n->esp, LOADER, STR("old loader"));
    put(&n->esp, "loader/bios/grub.img", str_make(old_grub, sizeof old_grub));
    put(&n->esp, "keelson.yaml", STR("name: old"));
    put(&n->esp, "admin.kubeconfig", STR("mine"));
    put(&n->esp, OLD_ENTRY, STR("options"));
    put(&n->slot_b, OLD_KERNEL, STR("old kernel"));
    assert_int_equal(target_finish(&n->d.io, l, false, NULL), 0);
    n->watched = n->d.io;
    n->watched.write = write_outside_state;
    n->r = (struct reinstall){.disk = &n->watched,
                              .files = release,
                              .file_count = COUNT(release),
                              .version = "1.3.0",
                              .config = STR("name: new")};
}

static int reinstall(struct node *n, struct err *err)
{
    int rc = reinstall_check(&n->r, err);
    if (rc == 0)
        rc = reinstall_clear(&n->r, err);
    return rc < 0 ? rc : reinstall_write(&n->r, err);
}

static bool is_old(const struct node *n)
{
    return has(&n->slot_b, OLD_KERNEL, STR("old kernel")) &&
           has(&n->esp, OLD_ENTRY, STR("options")) &&
           has(&n->esp, "keelson.yaml", STR("name: old"));
}

static bool is_new(const struct node *n)
{
    return has(&n->esp, KERNEL, release[1].content) &&
           has(&n->esp, "keelson.yaml", STR("name: new")) &&
           !has(&n->slot_b, OLD_KERNEL, STR("old kernel")) &&
           !has(&n->esp, OLD_ENTRY, STR("options"));
}

static void assert_same_table(const struct node *n)
{
    struct gpt table;
    assert_int_equal(gpt_read(&n->d.io, &table, NULL), 0);
    assert_true(gpt_is_protective_mbr(n->d.bytes));
    assert_memory_equal(table.entries, n->layout.table.entries, sizeof table.entries);
    assert_memory_equal(table.disk_guid, n->layout.table.disk_guid, GPT_GUID);
}

static void assert_complete(const struct node *n)
{
    assert_true(is_new(n) && has(&n->esp, LOADER, release[0].content));
    assert_int_equal(n->d.bytes[0], n->d.io.sector_bytes == 512 ? 'n' : 0);
}

static void after_a_power_cut_it_boots_the_old_release_nothing_or_the_new_one(void **state)
{
    (void)state;
    for (unsigned sector_bytes = 512; sector_bytes <= 4096; sector_bytes *= 8)
        for (uint64_t nth = 1, cut = true; cut;
             nth += sector_bytes == 512 ? sweep_stride() : SAMPLE) {
            struct node n;
            node_init(&n, sector_bytes);
            n.d.cut_in = nth;
            const int rc = reinstall(&n, NULL);
            cut = n.d.off;
            assert_int_equal(rc < 0, cut);
            memory_disk_power_on(&n.d, nth);
            assert_same_table(&n);
            assert_true(has(&n.esp, "keelson.yaml", STR("name: old")) ||
                        has(&n.esp, "keelson.yaml", STR("name: new")));
            if (n.d.bytes[0] == 'o' || has(&n.esp, LOADER, STR("old loader")))
                assert_true(is_old(&n));
            if (n.d.bytes[0] == 'n' || has(&n.esp, LOADER, release[0].content))
                assert_true(is_new(&n));
            if (cut)
                assert_int_equal(reinstall(&n, NULL), 0);
            assert_complete(&n);
            assert_true(has(&n.esp, "admin.kubeconfig", STR("mine")));
            memory_disk_done(&n.d);
        }
}

static void a_destroyed_esp_and_first_table_are_rebuilt(void **state)
{
    (void)state;
    for (uint64_t nth = 1, cut = true; cut; nth += SAMPLE) {
        struct node n;
        node_init(&n, 512);
        memset(n.d.bytes + 512, 0x55, (size_t)2 * MIB);
        n.d.cut_in = nth;
        cut = reinstall(&n, NULL) < 0;
        assert_int_equal(cut, n.d.off);
        memory_disk_power_on(&n.d, nth);
        if (cut)
            assert_int_equal(reinstall(&n, NULL), 0);
        assert_same_table(&n);
        assert_complete(&n);
        memory_disk_done(&n.d);
    }
}

static void a_new_cluster_unmarks_the_disk(void **state)
{
    struct node n;
    (void)state;
    node_init(&n, 512);
    n.r.new_cluster = true;
    assert_int_equal(reinstall(&n, NULL), 0);
    n.layout.state.attributes = 0;
    gpt_set(&n.layout.table, 2, &n.layout.state);
    assert_same_table(&n);
    memory_disk_done(&n.d);
}

static void assert_refused(struct node *n, int rc, const char *part)
{
    struct err err = {0};
    const uint64_t writes = n->d.writes;
    assert_int_equal(reinstall(n, &err), rc);
    assert_non_null(strstr(err.text, part));
    assert_int_equal(n->d.writes, writes);
}

static void a_distant_release_or_a_truncated_disk_is_refused(void **state)
{
    struct node n;
    (void)state;
    node_init(&n, 512);
    put(&n.esp, "EFI/Linux/keelson-6-1.0.0.efi", STR("the release before"));
    n.r.version = "1.4.0";
    assert_refused(&n, -E_INVALID, "has release 1.2.0");
    n.r.version = "1.0.0";
    assert_refused(&n, -E_INVALID, "has release 1.2.0");
    n.watched.sectors /= 2;
    assert_refused(&n, -E_NO_SPACE, "beyond the disk");
    memory_disk_done(&n.d);
}

static void a_kernel_image_that_does_not_fit_the_esp_goes_to_slot_b(void **state)
{
    CLEANUP_FREE char *large = mem_zalloc((size_t)64 * MIB);
    struct reinstall_file files[] = {release[0], {KERNEL, str_make(large, (size_t)64 * MIB)}};
    struct node n;
    (void)state;
    node_init(&n, 512);
    n.r.files = files;
    n.r.file_count = COUNT(files);
    assert_refused(&n, -E_NO_SPACE, "has room for");
    files[1].content.n = (size_t)36 * MIB;
    assert_int_equal(reinstall(&n, NULL), 0);
    assert_true(has(&n.slot_b, KERNEL, files[1].content));
    memory_disk_done(&n.d);
}

static void a_disk_that_does_not_keep_the_kernel_image_gets_no_boot_loader(void **state)
{
    struct err err = {0};
    struct node n;
    (void)state;
    node_init(&n, 512);
    assert_int_equal(reinstall(&n, NULL), 0);
    const uint8_t *at = memmem(n.d.bytes + n.esp.at, n.esp.size_bytes, "kernel", sizeof "kernel");
    assert_non_null(at);
    const uint64_t bad_at = (uint64_t)(at - n.d.bytes);
    memory_disk_done(&n.d);
    node_init(&n, 512);
    n.d.bad_at = bad_at;
    assert_int_equal(reinstall(&n, &err), -E_IO);
    assert_non_null(strstr(err.text, KERNEL ": it differs"));
    assert_false(n.d.bytes[0] || has(&n.esp, LOADER, release[0].content));
    memory_disk_done(&n.d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_a_power_cut_it_boots_the_old_release_nothing_or_the_new_one),
        cmocka_unit_test(a_destroyed_esp_and_first_table_are_rebuilt),
        cmocka_unit_test(a_new_cluster_unmarks_the_disk),
        cmocka_unit_test(a_distant_release_or_a_truncated_disk_is_refused),
        cmocka_unit_test(a_kernel_image_that_does_not_fit_the_esp_goes_to_slot_b),
        cmocka_unit_test(a_disk_that_does_not_keep_the_kernel_image_gets_no_boot_loader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
