/* Upgrades and rollbacks with a power cut at every write, and releases that must be refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/boot_slots/slots_int.h"
#include "tests/lib/sweep.h"
#include "tests/unit/machine/boot_slots/machine.h"

struct change {
    const char *version;
    bool in_other_slot, healthy;
};

static int activate(struct machine *m, const char *version)
{
    const struct slots_activation a = {"request", version, "uid", 45};
    int rc = machine_open(m, NULL);
    return rc < 0 ? rc : slots_activate(&m->slots, &a, NULL);
}

static int stage(struct machine *m, struct test_release *r, struct err *err)
{
    int rc = machine_open(m, err);
    return rc < 0 ? rc : slots_stage(&m->slots, &r->request, err);
}

static const char *outcome(struct machine *m, const char *member)
{
    assert_int_equal(machine_open(m, NULL), 0);
    return json_path_cstr(m->slots.attempt, member);
}

static void check_description(struct machine *m, const char *state)
{
    const struct json *a = json_first(slots_describe(&m->slots)), *b = a->next;
    assert_true(json_path_bool(a, "booted", false) != json_path_bool(b, "booted", false));
    const struct json *booted = json_path_bool(a, "booted", false) ? a : b;
    assert_string_equal(json_path_cstr(booted, "version"), m->running);
    assert_string_equal(json_path_cstr(booted, "state"), state);
}

/* One step of what the agent does. 1: the change is complete; negative: the power is gone. */
static int step(struct machine *m, struct test_release *r, const struct change *c)
{
    int rc = machine_open(m, NULL);
    if (rc < 0)
        return rc;
    if (!cstr_eq(m->running, c->version)) {
        assert_false(slots_on_trial(&m->slots));
        if (!c->healthy && str_is(json_path_str(m->slots.attempt, "phase"), "RolledBack"))
            return 1;
        if ((rc = stage(m, r, NULL)) < 0 || (rc = activate(m, c->version)) < 0)
            return rc;
    } else if (!slots_on_trial(&m->slots)) {
        assert_true(c->healthy);
        check_description(m, "Good");
        return 1;
    } else {
        assert_int_equal(slots_trial_seconds(&m->slots), 45);
        check_description(m, "Trial");
        rc = slots_note_check(&m->slots, STR("not Ready"), STR("Other"), NULL);
        if (rc < 0 || c->healthy)
            return rc < 0 ? rc : slots_confirm(&m->slots, NULL);
    }
    machine_boot(m);
    return 0;
}

/* Cuts the power at the nth write, not counting the firmware's. False: there are fewer. */
static bool change(struct machine *m, const struct change *c, int boot_to_cut, uint64_t nth)
{
    struct test_release r;
    char before[VERSION_TEXT_BYTES];
    bool cut = false;
    int rc = 0, cut_boot = m->boots + boot_to_cut;
    memcpy(before, m->running, sizeof before);
    test_release_init(&r, c->version);
    r.request.files = c->in_other_slot ? NULL : &r.files;
    for (int steps = 0; rc != 1; steps++) {
        assert_true(steps < 10);
        if (m->boots == cut_boot && !sim_disk_armed(m->sim))
            sim_disk_die_at(m->sim, nth);
        if ((rc = step(m, &r, c)) < 0) {
            assert_true(sim_disk_dead(m->sim));
            cut = true;
            machine_boot(m);
        }
        assert_true(cstr_eq(m->running, before) || cstr_eq(m->running, c->version));
    }
    machine_boot(m);
    assert_string_equal(m->running, c->healthy ? c->version : before);
    assert_string_equal(outcome(m, "phase"), c->healthy ? "Confirmed" : "RolledBack");
    test_release_done(&r);
    return cut;
}

static const struct change history[] = {
    {"0.2.1", .healthy = true},
    {"0.2.2-dev.1234.g01234567.dirty", .healthy = true},
    {"0.2.1", .in_other_slot = true, .healthy = true},
    {"0.2.3", .healthy = false},
    {"0.3.0", .healthy = true},
};
enum { CHANGES = sizeof history / sizeof history[0] };

static size_t count_files(const struct machine *m, const char *suffix)
{
    size_t count = 0;
    for (size_t i = 0; i < sim_disk_file_count(m->sim); i++)
        count += str_ends(str_of(sim_disk_file_name(m->sim, i)), str_of(suffix));
    return count;
}

enum platform { TWO_VOLUMES, ONE_VOLUME, SMALL_ESP, READ_ONLY_FIRMWARE };

/* The later changes show that the cut has cost no space for good. */
static bool run_history(int change_to_cut, int boot, uint64_t nth, enum platform platform)
{
    struct machine m;
    bool cut = false;
    machine_init(&m, nth * 31 + (uint64_t)change_to_cut);
    m.read_only_firmware = platform == READ_ONLY_FIRMWARE;
    if (platform == ONE_VOLUME)
        machine_share_volume(&m);
    if (platform == SMALL_ESP)
        machine_fill_esp(&m);
    for (int i = 0; i < CHANGES; i++)
        cut |= change(&m, &history[i], boot, i == change_to_cut ? nth : 0);
    assert_int_equal(m.split_boots > 0, platform == SMALL_ESP);
    assert_int_equal(count_files(&m, ".img"), 2);
    assert_int_equal(count_files(&m, ".json"), 3);
    assert_int_equal(count_files(&m, ".part"), 0);
    machine_done(&m);
    return cut;
}

static void a_power_cut_at_any_write_boots_the_old_or_the_new(void **state)
{
    const unsigned stride = sweep_stride();
    unsigned cuts = 0;
    (void)state;
    for (enum platform platform = TWO_VOLUMES; platform <= ONE_VOLUME; platform++)
        for (int i = 0; i < CHANGES - 1; i++)
            for (int boot = 0; boot < 3; boot++)
                for (uint64_t nth = 1 + (unsigned)(i + (int)platform) % stride;
                     run_history(i, boot, nth, platform); nth += stride)
                    cuts++;
    for (uint64_t nth = 1; run_history(3, 0, nth, SMALL_ESP); nth += stride)
        cuts++; /* replaces a split image */
    print_message("%u power cuts\n", cuts);
    assert_true(cuts * stride > 400);
}

static void the_node_counts_the_boot_if_the_firmware_cannot(void **state)
{
    (void)state;
    run_history(0, 0, 0, READ_ONLY_FIRMWARE);
    for (uint64_t nth = 1; run_history(3, 1, nth, READ_ONLY_FIRMWARE); nth++)
        ;
}

static void assert_refused(struct machine *m, struct test_release *r, const char *reason)
{
    struct err err = {0};
    uint64_t syncs = sim_disk_sync_count(m->sim);
    assert_true(stage(m, r, &err) < 0);
    if (!strstr(err.text, reason))
        fail_msg("\"%s\" does not say \"%s\"", err.text, reason);
    assert_int_equal(sim_disk_sync_count(m->sim), syncs);
    test_release_done(r);
    test_release_init(r, "0.2.2");
}

static char *bytes_of(struct sim_disk *sim, const char *name)
{
    size_t size, i = 0;
    while (!cstr_eq(sim_disk_file_name(sim, i), name))
        i++;
    return sim_disk_file_bytes(sim, i, &size);
}

static void altered_releases_are_refused_before_any_write(void **state)
{
    static const char *const files[][3] = {
        {RELEASE_MANIFEST_FILE, "signature matches none", "not a Keelson release"},
        {RELEASE_SIGNATURE_FILE, "signature matches none", "not signed"},
        {RELEASE_KERNEL_FILE, "kernel.efi is damaged", "cannot read kernel.efi"},
        {RELEASE_SYSTEM_FILE, "system.img is damaged", "cannot read system.img"}};
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    change(&m, &history[0], 0, 0);
    test_release_init(&r, "0.2.2");
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        bytes_of(r.sim, files[i][0])[20] ^= 1;
        assert_refused(&m, &r, files[i][1]);
        assert_int_equal(r.files.ops->unlink(r.files.ctx, files[i][0]), 0);
        assert_refused(&m, &r, files[i][2]);
    }
    test_file_put(&r.files, RELEASE_KERNEL_FILE, STR("short"));
    assert_refused(&m, &r, "kernel.efi is truncated");
    r.request.keys = STR("");
    assert_refused(&m, &r, "trusts no release key");
    r.request.version = "0.2.3";
    assert_refused(&m, &r, "contains version 0.2.2");
    test_release_done(&r);
    machine_done(&m);
}

static void unsuitable_releases_are_refused_before_any_write(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    change(&m, &history[0], 0, 0);
    test_release_init(&r, "0.2.2");
    str_copy(r.manifest.architecture, sizeof r.manifest.architecture, STR("s390x"));
    test_release_sign(&r);
    assert_refused(&m, &r, "architecture s390x");
    r.manifest.kernel.size_bytes = 400 << 10;
    test_release_sign(&r);
    assert_refused(&m, &r, "has room for");
    r.manifest.kernel.size_bytes = RELEASE_KERNEL_MAX_BYTES + 1;
    test_release_sign(&r);
    assert_refused(&m, &r, "and the limit is");
    r.manifest.system.size_bytes = RELEASE_SYSTEM_MAX_BYTES + 1;
    test_release_sign(&r);
    assert_refused(&m, &r, "system image is too large");
    r.request.stored_format++;
    assert_refused(&m, &r, "stored formats");
    r.request.files = NULL;
    assert_refused(&m, &r, "not on this node");
    r.request =
        (struct slots_release){FLASHED, RELEASE_FORMAT_READS_MAX + 1, NULL, STR(""), STR("")};
    assert_refused(&m, &r, "stored formats");
    bytes_of(m.sim, "a")[100000] ^= 1;
    r.request = (struct slots_release){FLASHED, RELEASE_FORMAT_WRITES, NULL, STR(""), STR("")};
    assert_refused(&m, &r, "other slot is unusable");
    sim_disk_capacity(m.sim, 1 << 20);
    assert_refused(&m, &r, "on the state partition");
    m.slots.at[0].volume.disk = NULL;
    assert_refused(&m, &r, "has no partition a");
    test_release_done(&r);
    machine_done(&m);
}

static void the_previous_release_counts_as_free_space(void **state)
{
    enum { RESERVE_BYTES = 32 << 20 };
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    change(&m, &history[0], 0, 0);
    test_release_init(&r, "0.2.2");
    const uint64_t half_image_bytes = r.manifest.system.size_bytes / 2;
    sim_disk_capacity(m.sim, sim_disk_used(m.sim) + RESERVE_BYTES - half_image_bytes);
    assert_refused(&m, &r, "on the state partition");
    sim_disk_capacity(m.sim, sim_disk_used(m.sim) + RESERVE_BYTES + half_image_bytes);
    assert_int_equal(stage(&m, &r, NULL), 0);
    test_release_done(&r);
    machine_done(&m);
}

static void find_panic(int64_t since_s, struct buf *out)
{
    (void)since_s;
    buf_puts(out, "kernel panic: \xff");
}

static void a_rollback_says_why(void **state)
{
    static const struct {
        bool started, panic;
        const char *check, *end, *reason;
    } cases[] = {
        {false, false, NULL, NULL, "before it had mounted the state partition"},
        {true, false, NULL, NULL, "most likely a power cut"},
        {true, true, "no DNS", NULL, "kernel panic: ? (last failing check: no DNS)"},
        {true, false, "no DNS", "timeout other", "not healthy within 45 s: no DNS"},
        {true, false, NULL, "timeout no address", "not healthy within 45 s: no address"},
        {true, false, NULL, "restart", "restarted or shut down"},
    };
    struct machine m;
    struct test_release r;
    (void)state;
    test_release_init(&r, "0.2.1");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        machine_init(&m, 1);
        assert_true(stage(&m, &r, NULL) == 0 && activate(&m, "0.2.1") == 0);
        machine_boot(&m);
        assert_true(slots_attempt_is_pending(&m.disk, m.running));
        assert_true(!cases[i].started || stage(&m, &r, NULL) == -E_BUSY);
        assert_true(!cases[i].check || slots_note_check(&m.slots, str_of(cases[i].check),
                                                        STR("LeaderSilent"), NULL) == 0);
        if (cases[i].end) {
            test_file_put(&m.disk, SLOTS_TRIAL_END_FILE, str_of(cases[i].end));
            assert_int_equal(
                slots_note_check(&m.slots, STR("it is shutting down"), STR("Other"), NULL), 0);
        }
        if (cases[i].panic)
            m.slots.find_crash = find_panic;
        machine_boot(&m);
        assert_non_null(strstr(outcome(&m, "message"), cases[i].reason));
        assert_string_equal(outcome(&m, "checkReason"), cases[i].check ? "LeaderSilent" : "");
        machine_done(&m);
    }
    test_release_done(&r);
}

static void a_slot_that_the_machine_skips_is_disarmed(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    test_release_init(&r, "0.2.1");
    assert_int_equal(stage(&m, &r, NULL), 0);
    machine_boot(&m);
    assert_string_equal(m.running, FLASHED); /* it was only staged */
    assert_int_equal(activate(&m, "0.2.1"), 0);
    assert_string_equal(outcome(&m, "phase"), "Rebooting");
    m.boot_id[0] = 'x';
    assert_non_null(strstr(outcome(&m, "message"), "did not boot the new slot"));
    machine_boot(&m);
    assert_string_equal(m.running, FLASHED);
    test_release_done(&r);
    machine_done(&m);
}

static void a_release_that_the_boot_loader_misses_is_not_tried_again(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    m.slots.loader_entries = STR("keelson-1-" FLASHED ".efi\n");
    test_release_init(&r, "0.2.2");
    assert_true(stage(&m, &r, NULL) == 0 && activate(&m, "0.2.2") == 0);
    m.boot_id[0] = 'x';
    assert_non_null(strstr(outcome(&m, "message"), "Fast Boot"));
    assert_refused(&m, &r, "both slots on the ESP");
    r.request.files = NULL;
    assert_refused(&m, &r, "both slots on the ESP");
    m.slots.loader_entries = STR("keelson-1-" FLASHED ".efi\nkeelson-2-0.2.2.efi\n");
    assert_int_equal(stage(&m, &r, NULL), 0);
    test_release_done(&r);
    machine_done(&m);
}

static void on_a_legacy_bios_each_activation_gets_one_try(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    m.slots.legacy_bios = true;
    test_release_init(&r, "0.2.2");
    for (int round = 0; round < 3; round++) {
        const bool tried = round != 1;
        assert_true(stage(&m, &r, NULL) == 0 && activate(&m, "0.2.2") == 0);
        assert_false(slots_bios_has_tried(&m.slots, str_of(m.slots.other->file)));
        if (tried)
            assert_int_equal(fat_put(&m.slots.at[0].volume, "loader/bios/tried",
                                     STR("tried=keelson-2-0.2.2+1.efi\n"), 0, NULL),
                             0);
        m.boot_id[0]++;
        assert_non_null(strstr(outcome(&m, "message"), tried ? "early kernel panic" : "GRUB"));
        assert_int_equal(m.slots.other->state, SLOT_SPENT);
    }
    m.slots.check_kernel = slots_bios_check_kernel;
    assert_refused(&m, &r, "needs UEFI");
    test_release_done(&r);
    machine_done(&m);
}

static void missing_modules_are_named(void **state)
{
    const struct str manifest = STR("{\"modules\": \"e1000e nvme\"}");
    struct err err = {0};
    (void)state;
    assert_int_equal(release_manifest_check_modules(manifest, STR(" nvme e1000e"), &err), 0);
    assert_int_equal(release_manifest_check_modules(STR("{}"), STR(" zfs"), &err), 0);
    assert_int_equal(release_manifest_check_modules(manifest, STR(" e1000 nvme zfs zfs"), &err),
                     -E_INVALID);
    assert_non_null(strstr(err.text, "this node uses: e1000 zfs. "));
}

static int refuse_chainloader(struct str kernel, struct err *err)
{
    return kernel.n < 100 ? err_set(err, E_FORBIDDEN, "not signed") : 0;
}

static void a_split_image_is_verified_for_a_rollback(void **state)
{
    const struct change back = {"0.2.4", .in_other_slot = true, .healthy = true};
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    machine_fill_esp(&m);
    change(&m, &history[0], 0, 0);
    change(&m, &(struct change){back.version, .healthy = true}, 0, 0);
    change(&m, &(struct change){"0.2.5", .healthy = true}, 0, 0);
    m.slots.check_kernel = refuse_chainloader;
    assert_int_equal(activate(&m, back.version), -E_FORBIDDEN);
    test_release_init(&r, "0.2.2");
    assert_refused(&m, &r, "chainloader: not signed");
    m.slots.check_kernel = NULL;
    change(&m, &back, 0, 0);
    change(&m, &history[0], 0, 0);
    assert_int_equal(fat_put(&m.slots.at[1].volume, "EFI/Linux/slot-a.tail", STR("x"), 0, NULL), 0);
    r.request = (struct slots_release){back.version, RELEASE_FORMAT_WRITES, NULL, STR(""), STR("")};
    assert_refused(&m, &r, "other slot is unusable");
    test_release_done(&r);
    machine_done(&m);
}

static int refuse_kernel(struct str kernel, struct err *err)
{
    assert_true(kernel.n > 0);
    return err_set(err, E_FORBIDDEN, "not signed");
}

static void a_kernel_that_the_firmware_would_refuse_is_never_armed(void **state)
{
    const struct slots_activation a = {"request", "0.2.1", "uid", 45};
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    test_release_init(&r, a.version);
    assert_int_equal(stage(&m, &r, NULL), 0); /* before Secure Boot was turned on */
    m.slots.check_kernel = refuse_kernel;
    assert_int_equal(slots_stage(&m.slots, &r.request, NULL), -E_FORBIDDEN);
    r.request.files = NULL;
    assert_int_equal(slots_stage(&m.slots, &r.request, NULL), -E_FORBIDDEN);
    assert_int_equal(slots_activate(&m.slots, &a, NULL), -E_FORBIDDEN);
    assert_int_equal(machine_open(&m, NULL), 0);
    assert_int_equal(m.slots.other->state, SLOT_STAGED);
    test_release_done(&r);
    machine_done(&m);
}

/* Unlike after a power cut, the agent goes on. False: there are fewer than nth operations. */
static bool upgrade_with_error(bool on_trial, uint64_t nth)
{
    struct machine m;
    struct test_release r;
    machine_init(&m, nth);
    test_release_init(&r, "0.2.1");
    sim_disk_fail_write(m.sim, on_trial ? 0 : nth);
    if (stage(&m, &r, NULL) < 0 || activate(&m, "0.2.1") < 0)
        assert_true(stage(&m, &r, NULL) == 0 && activate(&m, "0.2.1") == 0);
    bool struck = !sim_disk_armed(m.sim);
    sim_disk_fail_write(m.sim, 0);
    machine_boot(&m);
    assert_string_equal(m.running, "0.2.1");
    sim_disk_fail_write(m.sim, on_trial ? nth : 0);
    if (machine_open(&m, NULL) < 0 || slots_confirm(&m.slots, NULL) < 0)
        assert_true(machine_open(&m, NULL) == 0 && slots_confirm(&m.slots, NULL) == 0);
    struck &= !sim_disk_armed(m.sim);
    sim_disk_fail_write(m.sim, 0);
    machine_boot(&m);
    assert_string_equal(m.running, "0.2.1");
    assert_string_equal(outcome(&m, "phase"), "Confirmed");
    test_release_done(&r);
    machine_done(&m);
    return struck;
}

static void an_upgrade_is_repeated_after_an_error_at_any_write(void **state)
{
    (void)state;
    for (int on_trial = 0; on_trial < 2; on_trial++) {
        uint64_t nth = 1;
        while (upgrade_with_error(on_trial, nth))
            nth++;
        assert_true(nth > 3);
    }
}

static void a_trial_is_confirmed_despite_a_damaged_record_and_other_slot(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    test_release_init(&r, "0.2.1");
    assert_int_equal(activate(&m, "0.2.1"), -E_NOT_FOUND);
    assert_true(stage(&m, &r, NULL) == 0 && activate(&m, "0.2.1") == 0);
    machine_boot(&m);
    test_file_put(&m.disk, ATTEMPT_FILE, STR("{\"phase\":"));
    assert_int_equal(machine_open(&m, NULL), 0);
    assert_int_equal(slots_trial_seconds(&m.slots), RELEASE_TRIAL_DEFAULT_S);
    memset(bytes_of(m.sim, "a"), 0, 512);
    assert_int_equal(machine_open(&m, NULL), 0);
    assert_int_equal(slots_trial_seconds(&m.slots), 0); /* there is nothing to roll back to */
    assert_true(slots_confirm(&m.slots, NULL) == 0 && machine_open(&m, NULL) == 0);
    assert_int_equal(m.slots.booted->state, SLOT_GOOD);
    test_release_done(&r);
    machine_done(&m);
}

static void the_running_release_is_never_overwritten(void **state)
{
    struct machine m;
    struct test_release r;
    (void)state;
    machine_init(&m, 1);
    test_release_init(&r, FLASHED);
    assert_refused(&m, &r, "running already");
    str_copy(m.running, sizeof m.running, STR("0.2.1"));
    assert_refused(&m, &r, "in neither boot slot");
    test_release_done(&r);
    machine_done(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_power_cut_at_any_write_boots_the_old_or_the_new),
        cmocka_unit_test(the_node_counts_the_boot_if_the_firmware_cannot),
        cmocka_unit_test(altered_releases_are_refused_before_any_write),
        cmocka_unit_test(unsuitable_releases_are_refused_before_any_write),
        cmocka_unit_test(the_previous_release_counts_as_free_space),
        cmocka_unit_test(missing_modules_are_named),
        cmocka_unit_test(a_kernel_that_the_firmware_would_refuse_is_never_armed),
        cmocka_unit_test(a_split_image_is_verified_for_a_rollback),
        cmocka_unit_test(a_release_that_the_boot_loader_misses_is_not_tried_again),
        cmocka_unit_test(on_a_legacy_bios_each_activation_gets_one_try),
        cmocka_unit_test(a_rollback_says_why),
        cmocka_unit_test(a_slot_that_the_machine_skips_is_disarmed),
        cmocka_unit_test(an_upgrade_is_repeated_after_an_error_at_any_write),
        cmocka_unit_test(a_trial_is_confirmed_despite_a_damaged_record_and_other_slot),
        cmocka_unit_test(the_running_release_is_never_overwritten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
