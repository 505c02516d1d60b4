/* Data disks: which disk is formatted, how often, and what a power cut leaves of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/install/blank.h"
#include "machine/install/data_disk_choice.h"
#include "memory_disk.h"

#define ID       "11111111-1111-4111-8111-111111111111"
#define OTHER_ID "22222222-2222-4222-8222-222222222222"

enum { DISK_MIB = 80 };

static enum data_disk_content content_of(const struct memory_disk *d)
{
    return data_disk_layout_inspect(&d->io).content;
}

/* One sector stands for the file system. */
static int format(struct memory_disk *d)
{
    struct data_disk_layout l;
    const uint8_t sector[4096] = "file system";
    int rc = data_disk_layout_begin(&d->io, &l, NULL);
    if (rc < 0 || (rc = d->io.write(d, MIB, sector, sizeof sector)) < 0 || (rc = d->io.sync(d)) < 0)
        return rc;
    return data_disk_layout_finish(&d->io, NULL);
}

/* Negative offsets count from the end. */
static const int64_t signatures[] = {
    0,            /* LUKS, XFS, Ceph */
    510,          /* MBR */
    512,          /* GPT, LVM */
    1080,         /* ext4 */
    4 << 10,      /* RAID 1.2 */
    64 << 10,     /* Btrfs */
    384 << 10,    /* ZFS, second label */
    2048 << 10,   /* LUKS2, second header */
    -512,         /* backup GPT, firmware RAID */
    -(8 << 10),   /* RAID 1.0 */
    -(64 << 10),  /* RAID 0.90 */
    -(384 << 10), /* ZFS, third label */
};

static uint8_t *byte_at(struct memory_disk *d, int64_t offset)
{
    return d->bytes + (offset < 0 ? (int64_t)DISK_MIB * MIB + offset : offset);
}

static void one_byte_anywhere_is_data(void **state)
{
    struct memory_disk d;
    (void)state;
    memory_disk_init(&d, DISK_MIB, 512);
    assert_int_equal(content_of(&d), DATA_DISK_BLANK);
    for (size_t i = 0; i < sizeof signatures / sizeof signatures[0]; i++) {
        *byte_at(&d, signatures[i]) = 1;
        assert_int_equal(content_of(&d), DATA_DISK_FOREIGN);
        *byte_at(&d, signatures[i]) = 0;
    }
    assert_int_equal(blank_check(&d.io, BLANK_THOROUGH, NULL), 1);
    for (int64_t at = 4 * (int64_t)MIB; at < (DISK_MIB - 4) * (int64_t)MIB; at += 17 * MIB - 1) {
        *byte_at(&d, at) = 1;
        assert_int_equal(blank_check(&d.io, BLANK_THOROUGH, NULL), 0);
        *byte_at(&d, at) = 0;
    }
    d.unreadable = true;
    assert_int_equal(content_of(&d), DATA_DISK_UNREADABLE);
    assert_int_equal(d.writes, 0);
    memory_disk_done(&d);
}

static void a_blank_disk_can_be_finished_after_any_power_cut(void **state)
{
    (void)state;
    for (unsigned sector = 512; sector <= 4096; sector *= 8)
        for (uint64_t cut = 1, done = false; !done; cut++) {
            struct memory_disk d;
            memory_disk_init(&d, DISK_MIB, sector);
            d.cut_in = cut;
            done = format(&d) == 0;
            memory_disk_power_on(&d, cut);
            const struct data_disk_inspection found = data_disk_layout_inspect(&d.io);
            assert_in_range(found.content, done ? DATA_DISK_FORMATTED : DATA_DISK_BLANK,
                            DATA_DISK_FORMATTED);
            if (found.content != DATA_DISK_FORMATTED)
                assert_int_equal(format(&d), 0);
            assert_string_equal((char *)d.bytes + MIB, "file system");
            const struct data_disk_inspection last = data_disk_layout_inspect(&d.io);
            assert_int_equal(last.content, DATA_DISK_FORMATTED);
            assert_true(!found.id[0] || cstr_eq(last.id, found.id));
            memory_disk_done(&d);
        }
}

static void an_interrupted_wipe_never_passes_for_the_old_or_a_finished_disk(void **state)
{
    (void)state;
    for (uint64_t cut = 1, done = false; !done; cut++) {
        struct memory_disk d;
        memory_disk_init(&d, DISK_MIB, 512);
        assert_int_equal(format(&d), 0);
        d.bytes[MIB] = 'F';
        const struct data_disk_inspection old = data_disk_layout_inspect(&d.io);
        d.cut_in = cut;
        done = format(&d) == 0;
        memory_disk_power_on(&d, cut);
        const struct data_disk_inspection found = data_disk_layout_inspect(&d.io);
        if (found.content == DATA_DISK_FORMATTED)
            assert_int_equal(d.bytes[MIB], cstr_eq(found.id, old.id) ? 'F' : 'f');
        memory_disk_done(&d);
    }
}

static void an_unfinished_disk_that_was_put_to_another_use_is_foreign(void **state)
{
    struct memory_disk d;
    struct data_disk_layout l;
    (void)state;
    memory_disk_init(&d, DISK_MIB, 512);
    assert_int_equal(data_disk_layout_begin(&d.io, &l, NULL), 0);
    assert_int_equal(content_of(&d), DATA_DISK_UNFINISHED);
    assert_false(data_disk_layout_read(&d.io, &l));
    for (size_t i = 0; i < sizeof signatures / sizeof signatures[0]; i++) {
        if (signatures[i] >= MIB)
            continue; /* a second header never comes without the first */
        *byte_at(&d, signatures[i]) ^= 1;
        assert_int_equal(content_of(&d), DATA_DISK_FOREIGN);
        *byte_at(&d, signatures[i]) ^= 1;
    }
    memory_disk_done(&d);
}

static void growing_keeps_the_disk_at_any_power_cut(void **state)
{
    (void)state;
    for (uint64_t cut = 1, done = false; !done; cut++) {
        struct memory_disk d;
        struct data_disk_layout l;
        memory_disk_init(&d, 2 * (uint64_t)DISK_MIB, 512);
        d.io.sectors /= 2;
        assert_int_equal(format(&d), 0);
        d.io.sectors *= 2;
        assert_true(data_disk_layout_read(&d.io, &l));
        d.cut_in = cut;
        done = data_disk_layout_grow(&d.io, &l, NULL) == 0;
        memory_disk_power_on(&d, cut);
        assert_true(data_disk_layout_read(&d.io, &l));
        assert_true(!done || l.partition.last * 512 > (2 * DISK_MIB - 2) * (uint64_t)MIB);
        memory_disk_done(&d);
    }
}

static struct data_disk_request request_for(const char *serial)
{
    struct data_disk_request r = {.name = "bulk",
                                  .machine_id = "m",
                                  .wipe = "",
                                  .import = "",
                                  .bound_id = "",
                                  .bound_serial = "",
                                  .former_id = "",
                                  .selector.max_bytes = UINT64_MAX};
    str_copy(r.selector.serial, sizeof r.selector.serial, str_of(serial));
    return r;
}

static const struct data_disk_candidate disks[] = {
    {"/dev/sda", "", "S1", "", MIB, .is_system = true},
    {"/dev/sdb", "", "A1", "", MIB, .id = ID},
    {"/dev/sdc", "", "A2", "", MIB, .id = ""},
    {"/dev/sdd", "", "C1", "", MIB, .id = OTHER_ID},
    {"/dev/sde", "", "C2", "", MIB, .id = OTHER_ID},
};

static void a_name_finds_its_own_disk_or_the_only_match(void **state)
{
    static const struct {
        const char *serial, *bound_id;
        bool changed;
        const char *outcome, *bound_serial;
    } rows[] = {
        {"*1", "", true, "matches 2 disks", ""},
        {"S1", "", true, "only the system disk", ""},
        {"X", "", true, "matches no disk", ""},
        {"A2", "", true, "/dev/sdc", ""},
        {"A*", ID, false, "/dev/sdb", "A1"},
        {"A*", ID, true, "/dev/sdb", "A1"},
        {"A2", ID, false, "/dev/sdb", "A1"},
        {"A2", ID, true, "/dev/sdc", "A1"},
        {"A0", ID, false, "may be a copy", "A0"},
        {"A1", ID, false, "may be a copy", "A0"},
        {"A1", ID, true, "/dev/sdb", "A0"},
        {"C*", OTHER_ID, false, "/dev/sdd", "C1"},
        {"C*", OTHER_ID, true, "2 disks are copies", "C1"},
        {"C2", OTHER_ID, true, "/dev/sde", "C1"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct err err = {0};
        struct data_disk_request r = request_for(rows[i].serial);
        r.bound_id = rows[i].bound_id;
        r.bound_serial = rows[i].bound_serial;
        r.selector_changed = rows[i].changed;
        const struct data_disk_candidate *d =
            data_disk_choose(disks, sizeof disks / sizeof disks[0], &r, &err);
        if (!strstr(d ? d->path : err.text, rows[i].outcome))
            fail_msg("row %zu: %s", i, d ? d->path : err.text);
    }
}

static void nothing_that_holds_data_is_formatted_or_adopted_unasked(void **state)
{
    static const struct {
        struct data_disk_inspection found;
        const char *bound_id, *import;
        bool in_use;
        enum data_disk_action action;
    } rows[] = {
        {{.content = DATA_DISK_BLANK}, "", "", false, DATA_DISK_FORMAT_IF_BLANK},
        {{.content = DATA_DISK_BLANK}, "", "", true, DATA_DISK_REFUSE},
        {{.content = DATA_DISK_BLANK}, ID, "", false, DATA_DISK_REFUSE},
        {{.content = DATA_DISK_FOREIGN}, "", ID, false, DATA_DISK_REFUSE},
        {{.content = DATA_DISK_UNREADABLE}, "", "", false, DATA_DISK_REFUSE},
        {{DATA_DISK_UNFINISHED, .id = ID}, "", "", false, DATA_DISK_FORMAT},
        {{DATA_DISK_UNFINISHED, .id = ID}, ID, "", false, DATA_DISK_FORMAT},
        {{DATA_DISK_UNFINISHED, .id = ID}, ID, "", true, DATA_DISK_REFUSE},
        {{DATA_DISK_UNFINISHED, .id = ID}, OTHER_ID, "", false, DATA_DISK_REFUSE},
        {{DATA_DISK_FORMATTED, .id = ID}, ID, "", false, DATA_DISK_MOUNT},
        {{DATA_DISK_FORMATTED, .id = ID}, "", "", false, DATA_DISK_REFUSE},
        {{DATA_DISK_FORMATTED, .id = ID}, "", OTHER_ID, false, DATA_DISK_REFUSE},
        {{DATA_DISK_FORMATTED, .id = ID}, OTHER_ID, ID, false, DATA_DISK_MOUNT},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct data_disk_request r = request_for("A1");
        r.bound_id = rows[i].bound_id;
        r.import = rows[i].import;
        const struct data_disk_decision d =
            data_disk_decide(&disks[1], &rows[i].found, rows[i].in_use, &r);
        if (d.action != rows[i].action || (d.action == DATA_DISK_REFUSE) != (d.refusal.code != 0))
            fail_msg("row %zu: action %d: %s", i, d.action, d.refusal.text);
    }
}

static void a_former_disk_is_found_only_among_those_that_match(void **state)
{
    static const struct {
        const char *serial, *former_id, *outcome;
    } rows[] = {
        {"*", ID, "/dev/sdb"},
        {"A2", ID, "/dev/sdc"},
        {"X", ID, "the selector matches no disk"},
        {"C*", OTHER_ID, "the selector matches 2 disks"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct err err = {0};
        struct data_disk_request r = request_for(rows[i].serial);
        r.former_id = rows[i].former_id;
        r.selector_changed = true;
        const struct data_disk_candidate *d =
            data_disk_choose(disks, sizeof disks / sizeof disks[0], &r, &err);
        if (!str_starts(str_of(d ? d->path : err.text), str_of(rows[i].outcome)))
            fail_msg("row %zu: %s", i, d ? d->path : err.text);
    }
}

static void a_former_id_mounts_that_disk_and_changes_nothing_else(void **state)
{
    struct data_disk_request without = request_for("A1"), with = without;
    struct data_disk_candidate disk = disks[1];
    (void)state;
    with.former_id = ID;
    for (int content = DATA_DISK_BLANK; content <= DATA_DISK_UNREADABLE; content++)
        for (int bits = 0; bits < 16; bits++) {
            struct data_disk_inspection found = {.content = content};
            const bool is_former = bits & 1, in_use = bits & 2;
            disk.read_only = bits & 4;
            disk.owner = bits & 8 ? "fast" : NULL;
            str_copy(found.id, sizeof found.id, str_of(is_former ? ID : OTHER_ID));
            assert_int_equal(data_disk_decide(&disk, &found, in_use, &with).action,
                             content == DATA_DISK_FORMATTED && is_former && !disk.owner
                                 ? DATA_DISK_MOUNT
                                 : data_disk_decide(&disk, &found, in_use, &without).action);
        }
}

static bool wipes(struct data_disk_candidate disk, const struct memory_disk *d, bool in_use,
                  struct data_disk_request r)
{
    const struct data_disk_inspection found = data_disk_layout_inspect(&d->io);
    return data_disk_decide(&disk, &found, in_use, &r).action == DATA_DISK_FORMAT;
}

static void a_wipe_code_acts_on_one_disk_once(void **state)
{
    struct memory_disk d;
    struct data_disk_request r = request_for("A*"), other;
    struct data_disk_candidate disk = disks[2];
    (void)state;
    memory_disk_init(&d, DISK_MIB, 512);
    d.bytes[1080] = 1;
    const struct data_disk_inspection found = data_disk_layout_inspect(&d.io);
    const struct data_disk_decision refusal = data_disk_decide(&disk, &found, false, &r);
    r.wipe = refusal.wipe_code;
    assert_true(wipes(disk, &d, false, r));
    assert_false(wipes(disk, &d, true, r));
    assert_false(wipes(disks[1], &d, false, r));
    other = r;
    other.machine_id = "another";
    assert_false(wipes(disk, &d, false, other));
    other = r;
    other.formats++; /* and the same content has been written to it again */
    assert_false(wipes(disk, &d, false, other));
    disk.owner = "fast";
    assert_false(wipes(disk, &d, false, r));
    *byte_at(&d, -1) = 1;
    assert_false(wipes(disks[2], &d, false, r));
    assert_int_equal(format(&d), 0);
    assert_false(wipes(disks[2], &d, false, r));
    memory_disk_done(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_byte_anywhere_is_data),
        cmocka_unit_test(a_blank_disk_can_be_finished_after_any_power_cut),
        cmocka_unit_test(an_interrupted_wipe_never_passes_for_the_old_or_a_finished_disk),
        cmocka_unit_test(an_unfinished_disk_that_was_put_to_another_use_is_foreign),
        cmocka_unit_test(growing_keeps_the_disk_at_any_power_cut),
        cmocka_unit_test(a_name_finds_its_own_disk_or_the_only_match),
        cmocka_unit_test(nothing_that_holds_data_is_formatted_or_adopted_unasked),
        cmocka_unit_test(a_former_disk_is_found_only_among_those_that_match),
        cmocka_unit_test(a_former_id_mounts_that_disk_and_changes_nothing_else),
        cmocka_unit_test(a_wipe_code_acts_on_one_disk_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
