/* Mirrors: what a power cut leaves of a half, and the cases that tests/sim/mirrors.c does not have.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/install/data_disk_choice.h"
#include "machine/install/mirror_plan.h"
#include "memory_disk.h"

enum { DISK_MIB = 64, SEEDS = 3 };

static void format(struct memory_disk *d, unsigned sector_bytes, struct data_disk_layout *l)
{
    memory_disk_init(d, DISK_MIB, sector_bytes);
    assert_int_equal(data_disk_layout_begin(&d->io, l, NULL), 0);
    assert_int_equal(data_disk_layout_finish(&d->io, NULL), 0);
    memset(d->bytes + MIB, 'f', MIB);
}

static void a_conversion_keeps_the_file_system_at_any_power_cut(void **state)
{
    (void)state;
    for (unsigned sector = 512; sector <= 4096; sector *= 8)
        for (uint64_t n = SEEDS, done = false; !done; n++) {
            struct memory_disk d;
            struct data_disk_layout l;
            struct mirror_half half;
            char id[GPT_GUID_TEXT];
            format(&d, sector, &l);
            const struct gpt_partition data = l.partition;
            const struct data_disk_inspection before = data_disk_layout_inspect(&d.io);
            d.cut_in = n / SEEDS;
            done = data_disk_layout_convert(&d.io, &l, 1, NULL) == 0;
            memory_disk_power_on(&d, n);
            if (!done && data_disk_layout_read(&d.io, &l))
                assert_int_equal(data_disk_layout_convert(&d.io, &l, 2, NULL), 0);
            assert_false(data_disk_layout_read(&d.io, &l)); /* as 0.4.0 reads it */
            assert_true(data_disk_layout_read_half(&d.io, &l, &half, id));
            assert_string_equal(id, before.id);
            assert_true(half.whole && half.partner < 0 && !half.dirty);
            assert_int_equal(half.size_bytes, (data.last + 1 - data.first) * sector);
            assert_int_equal(data_disk_layout_half_data(&d.io, &l).first, data.first);
            assert_int_equal(l.partition.last, data.last);
            assert_true(d.bytes[MIB] == 'f' && !memcmp(d.bytes + MIB, d.bytes + MIB + 1, MIB - 1));
            memory_disk_done(&d);
        }
}

static void a_partition_that_has_been_moved_is_not_converted(void **state)
{
    struct memory_disk d;
    struct data_disk_layout l;
    (void)state;
    format(&d, 512, &l);
    l.partition.first *= 2;
    d.writes = 0;
    assert_int_equal(data_disk_layout_convert(&d.io, &l, 1, NULL), -E_UNSUPPORTED);
    assert_int_equal(d.writes, 0);
    memory_disk_done(&d);
}

static void a_new_half_never_passes_for_data_at_any_power_cut(void **state)
{
    const struct mirror_half source = {.array = {1}, .whole = true, .size_bytes = MIB};
    (void)state;
    for (unsigned sector = 512; sector <= 4096; sector *= 8)
        for (uint64_t n = SEEDS, done = false; !done; n++) {
            struct memory_disk d;
            struct data_disk_layout l;
            struct mirror_half half;
            char id[GPT_GUID_TEXT];
            memory_disk_init(&d, DISK_MIB, sector);
            assert_int_equal(data_disk_layout_begin(&d.io, &l, NULL), 0);
            d.cut_in = n / SEEDS;
            done = data_disk_layout_make_half(&d.io, &l, &source, MIRROR_NUMBERS - 1, NULL) == 0;
            memory_disk_power_on(&d, n);
            if (data_disk_layout_read_half(&d.io, &l, &half, id)) {
                assert_true(!half.whole && half.number == MIRROR_NUMBERS - 1);
            } else {
                assert_false(done);
                assert_int_equal(data_disk_layout_inspect(&d.io).content, DATA_DISK_UNFINISHED);
            }
            memory_disk_done(&d);
        }
}

static void a_damaged_superblock_is_no_half_and_no_blank_disk(void **state)
{
    struct memory_disk d;
    struct data_disk_layout l;
    (void)state;
    format(&d, 512, &l);
    assert_int_equal(data_disk_layout_convert(&d.io, &l, 1, NULL), 0);
    for (size_t at = 0; at < 258; at++) {
        struct mirror_half half;
        d.bytes[MIRROR_SUPERBLOCK_AT + at] ^= 0x10;
        assert_false(mirror_half_read(&d.io, &half));
        d.bytes[MIRROR_SUPERBLOCK_AT + at] ^= 0x10;
    }
    memset(d.bytes + MIRROR_SUPERBLOCK_AT, 0, 512);
    assert_int_equal(data_disk_layout_inspect(&d.io).content, DATA_DISK_FOREIGN);
    memory_disk_done(&d);
}

static void no_half_and_no_copy_from_before_is_mounted_as_a_plain_disk(void **state)
{
    const struct data_disk_candidate disk = {.path = "", .model = "", .serial = "", .wwid = ""};
    struct data_disk_inspection found = {.content = DATA_DISK_FORMATTED, .id = "id"};
    struct data_disk_request r = {
        .name = "", .machine_id = "", .wipe = "", .import = "", .bound_id = "id", .former_id = ""};
    (void)state;
    assert_int_equal(data_disk_decide(&disk, &found, false, &r).action, DATA_DISK_MOUNT);
    r.mirrored = true;
    assert_int_equal(data_disk_decide(&disk, &found, false, &r).action, DATA_DISK_REFUSE);
    r.mirrored = false;
    r.import = "id";
    found.content = DATA_DISK_HALF;
    assert_int_equal(data_disk_decide(&disk, &found, false, &r).action, DATA_DISK_REFUSE);
}

static void wipe_applies_only_to_the_half_that_the_selector_matches(void **state)
{
    static const struct mirror_half half;
    const struct data_disk_candidate disks[] = {
        {.path = "/dev/sda", .model = "", .serial = "replaced", .id = "id", .half = &half},
        {.path = "/dev/sdb", .model = "", .serial = "new", .id = "id", .half = &half}};
    const struct data_disk_request r = {.selector.path = "/dev/sdb",
                                        .bound_id = "id",
                                        .bound_serial = "replaced",
                                        .former_id = "",
                                        .mirrored = true};
    struct err err = {0};
    (void)state;
    assert_ptr_equal(data_disk_choose(disks, 2, &r, &err), &disks[1]);
    assert_null(data_disk_choose(disks, 1, &r, &err));
    assert_int_equal(err.code, E_NOT_FOUND);
}

static const struct json selector;
static const struct mirror_record no_record,
    both = {
        {{"a", "A", &selector, 0, MIRROR_CURRENT}, {"b", "B", &selector, 1, MIRROR_CURRENT}}, 1, 1};
static const struct mirror_half half_a = {.id = "a",
                                          .number = 0,
                                          .partner = 1,
                                          .unused_number = 2,
                                          .whole = true,
                                          .events = 9,
                                          .time_s = 100};
static const struct mirror_half half_b = {.id = "b",
                                          .number = 1,
                                          .partner = 0,
                                          .unused_number = 2,
                                          .whole = true,
                                          .events = 9,
                                          .time_s = 100};

static void an_old_image_or_a_copy_of_a_half_is_not_assembled(void **state)
{
    struct mirror_half old = half_b;
    struct mirror_disk disks[] = {{"A", &selector, &half_a, false, false},
                                  {"B", &selector, &old, false, false}};
    (void)state;
    assert_non_null(mirror_plan_start(&both, disks, 2, true).other);
    old.time_s--;
    assert_int_equal(mirror_plan_start(&both, disks, 2, true).step, MIRROR_STEP_ASK);
    old.events -= 2;
    assert_int_equal(mirror_plan_start(&both, disks, 2, true).step, MIRROR_STEP_ASK);
    old = half_b;
    disks[1].serial = "COPY";
    const struct mirror_plan p = mirror_plan_start(&both, disks, 2, true);
    assert_true(p.source == disks && !p.other && p.lost == &both.members[1]);
    assert_int_equal(mirror_plan_start(&both, disks + 1, 1, true).step, MIRROR_STEP_ASK);
}

static void a_half_that_is_alone_needs_the_record_or_the_owner(void **state)
{
    struct mirror_disk disk = {"A", &selector, &half_a, false, false};
    (void)state;
    assert_int_equal(mirror_plan_start(&both, &disk, 1, false).step, MIRROR_STEP_WAIT);
    struct mirror_plan p = mirror_plan_start(&both, &disk, 1, true);
    assert_true(p.source && !p.may_be_old && p.record.members[1].state == MIRROR_OUT);
    const struct mirror_record unrecorded = p.record; /* the other has been rebuilt since */
    assert_non_null(mirror_plan_start(&unrecorded, &disk, 1, true).lost);
    assert_int_equal(mirror_plan_start(&no_record, &disk, 1, true).step, MIRROR_STEP_ASK);
    disk.chosen = true;
    p = mirror_plan_start(&no_record, &disk, 1, true);
    assert_true(p.source && p.may_be_old);
}

static void halves_that_are_one_update_apart_start_from_the_later_one(void **state)
{
    struct mirror_half later = half_b;
    const struct mirror_disk disks[] = {{"A", &selector, &half_a, false, false},
                                        {"B", &selector, &later, false, false}};
    (void)state;
    later.time_s++;
    for (later.events = 8; later.events <= 10; later.events += 2) {
        const struct mirror_plan p = mirror_plan_start(&both, disks, 2, true);
        assert_true(p.source == disks + 1 && !p.other && !p.lost);
    }
}

static void a_member_that_is_newer_than_the_mounted_image_is_not_overwritten(void **state)
{
    struct mirror_half returned = half_b;
    const struct mirror_disk alone = {"A", &selector, &half_a, false, false},
                             spare = {"B", &selector, &returned, false, false};
    const struct mirror_record r = mirror_plan_start(&both, &alone, 1, true).record;
    const struct mirror_array array = {
        {MIRROR_CURRENT}, {&selector, &selector}, true, &half_a, &spare};
    (void)state;
    assert_int_equal(mirror_plan_next(&r, &array).step, MIRROR_STEP_ADD);
    returned.time_s++;
    assert_int_equal(mirror_plan_next(&r, &array).step, MIRROR_STEP_ASK);
}

static void a_degraded_mirror_starts_at_once_and_writes_no_record(void **state)
{
    struct mirror_half half = half_a;
    const struct mirror_disk disk = {"A", &selector, &half, false, false};
    (void)state;
    const struct mirror_plan first = mirror_plan_start(&both, &disk, 1, true);
    assert_false(first.same_record);
    half.partner = -1;
    assert_true(mirror_plan_start(&first.record, &disk, 1, false).same_record);
}

static void a_finished_rebuild_counts_before_it_is_recorded(void **state)
{
    const struct mirror_disk disks[] = {{"A", &selector, &half_a, false, false},
                                        {"B", &selector, &half_b, false, false}};
    struct mirror_record r = both;
    (void)state;
    r.members[1].state = MIRROR_REBUILDING;
    assert_non_null(mirror_plan_start(&r, disks, 2, true).other);
}

static void both_halves_are_imported_without_a_copy(void **state)
{
    const struct mirror_disk disks[] = {{"A", &selector, &half_a, false, false},
                                        {"B", &selector, &half_b, false, false}};
    (void)state;
    const struct mirror_plan p = mirror_plan_start(&no_record, disks, 2, true);
    assert_true(p.other && !p.same_record && !p.may_be_old);
    assert_true(mirror_plan_start(&p.record, disks, 2, false).same_record);
}

static void only_its_own_code_erases_a_disk_and_none_an_existing_disk(void **state)
{
    const struct data_disk_candidate disk = {.path = "", .model = "", .serial = "", .wwid = ""};
    const struct data_disk_inspection found = {.content = DATA_DISK_FOREIGN};
    char code[DATA_DISK_WIPE_CODE_BYTES];
    struct data_disk_request r = {.name = "",
                                  .machine_id = "",
                                  .key = "mirror_wipe",
                                  .wipe = code,
                                  .import = "",
                                  .bound_id = "",
                                  .former_id = ""};
    (void)state;
    data_disk_wipe_code(&disk, &found, &r, code);
    r.key = NULL;
    assert_int_equal(data_disk_decide(&disk, &found, false, &r).action, DATA_DISK_REFUSE);
    data_disk_wipe_code(&disk, &found, &r, code);
    assert_int_equal(data_disk_decide(&disk, &found, false, &r).action, DATA_DISK_FORMAT);
    r.existing = "photos";
    const struct data_disk_decision d = data_disk_decide(&disk, &found, false, &r);
    assert_true(d.action == DATA_DISK_REFUSE && !d.wipe_code[0] &&
                strstr(d.refusal.text, "photos"));
}

static void a_write_protected_half_is_left_out(void **state)
{
    const struct mirror_disk disks[] = {{"A", &selector, &half_a, true, false},
                                        {"B", &selector, &half_b, false, false}};
    (void)state;
    const struct mirror_plan p = mirror_plan_start(&both, disks, 2, true);
    assert_true(p.source == disks + 1 && !p.other && p.lost == both.members);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_conversion_keeps_the_file_system_at_any_power_cut),
        cmocka_unit_test(a_partition_that_has_been_moved_is_not_converted),
        cmocka_unit_test(a_new_half_never_passes_for_data_at_any_power_cut),
        cmocka_unit_test(a_damaged_superblock_is_no_half_and_no_blank_disk),
        cmocka_unit_test(no_half_and_no_copy_from_before_is_mounted_as_a_plain_disk),
        cmocka_unit_test(wipe_applies_only_to_the_half_that_the_selector_matches),
        cmocka_unit_test(an_old_image_or_a_copy_of_a_half_is_not_assembled),
        cmocka_unit_test(a_half_that_is_alone_needs_the_record_or_the_owner),
        cmocka_unit_test(halves_that_are_one_update_apart_start_from_the_later_one),
        cmocka_unit_test(a_member_that_is_newer_than_the_mounted_image_is_not_overwritten),
        cmocka_unit_test(a_degraded_mirror_starts_at_once_and_writes_no_record),
        cmocka_unit_test(a_finished_rebuild_counts_before_it_is_recorded),
        cmocka_unit_test(both_halves_are_imported_without_a_copy),
        cmocka_unit_test(only_its_own_code_erases_a_disk_and_none_an_existing_disk),
        cmocka_unit_test(a_write_protected_half_is_left_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
