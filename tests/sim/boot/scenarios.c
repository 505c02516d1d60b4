/* What the owner does, and what must come of it. See struct scenario. */
#include <stdlib.h>

#include "kube/machine_api/trial.h"
#include "kube/machine_api/trial_old_form.h"
#include "lib/codec/backup_partition.h"
#include "lib/port/disk_layout.h"
#include "machine/config/config_sources.h"
#include "tests/sim/boot/api.h"
#include "tests/sim/boot/process.h"

static bool is_ready(void)
{
    return machine.ready_ms;
}

static bool is_in(const char *part, const char *phase)
{
    return cstr_eq(api_status(part, "phase"), phase);
}

/* A fault may defeat one request. The second must succeed. */
static void request_again(const char *part)
{
    const char *message = api_status(part, "message");
    REQUIRE(message[0], "status.%s gives no cause for its failure", part);
    REQUIRE(world.fault && world.requests == 1, "the request fails without a fault: %s", message);
    world.cause_may_differ = false;
    scenario->request();
}

static void check_cause(const char *part)
{
    const char *message = api_status(part, "message");
    /* A watchdog does not tell whether it has ended the trial or the boot after it. */
    const bool names_hang = world.fault == FAULT_FREEZE && strstr(message, "the node hung");
    REQUIRE(world.cause_may_differ ? message[0] != 0
                                   : names_hang || strstr(message, scenario->cause),
            "the reported cause is \"%s\"", message);
    check_running_node();
}

static void damage_file_system(void)
{
    disk_booted()->state_has_errors = true;
}

static void enlarge_disk(void)
{
    disk_init(disk_booted(), 2048);
}

static void lose_store(void)
{
    fs_link(disk_booted()->state.root, "store", NULL);
    fs_flush(&disk_booted()->state);
    damage_file_system();
}

static bool reports_lost_state(void)
{
    return strstr(machine.screen, "will not create a new cluster");
}

static void check_stopped(void)
{
    REQUIRE(!machine.serving, "a node without its state serves the API");
}

static void request_upgrade(void)
{
    image_upload();
    world.crash = NULL;
    api_set_spec("{'release':{'request':'%d','version':'" NEW_VERSION
                 "','activate':true,'trialSeconds':%d}}",
                 ++world.requests, scenario->trial_s);
    if (scenario->has_workload)
        api_store_baseline();
}

static bool is_upgraded(void)
{
    if (is_ready() && (is_in("release", "Refused") || is_in("release", "RolledBack")))
        request_again("release");
    return is_ready() && is_in("release", "Confirmed");
}

static bool is_rolled_back(void)
{
    if (is_ready() && is_in("release", "Refused"))
        request_again("release");
    return is_ready() && is_in("release", "RolledBack");
}

static void check_rolled_back(void)
{
    REQUIRE(cstr_eq(running_version, OLD_VERSION), "the new release runs after its rollback");
    check_cause("release");
    const struct json *status = json_path(api_get("nodemachines", NULL), "status.release");
    REQUIRE(trial_reason_of(status) == trial_old_form_reason(status),
            "the rollback's reason and message disagree");
}

static void request_configuration(void)
{
    api_set_spec("{'configuration':{'request':'%d','revision':'changed','trialSeconds':%d}}",
                 ++world.requests, scenario->trial_s);
}

static bool is_configured(void)
{
    if (is_ready() && (is_in("configuration", "Refused") || is_in("configuration", "Reverted")))
        request_again("configuration");
    return is_ready() && is_in("configuration", "Confirmed");
}

static int pod_capacity(void)
{
    return atoi(api_node_text("status.capacity.pods"));
}

static void check_configured(void)
{
    REQUIRE(pod_capacity() == scenario->max_pods, "a confirmed configuration is not in effect");
    check_running_node();
}

static bool is_reverted(void)
{
    REQUIRE(!is_in("configuration", "Confirmed") && !state_file(CONFIG_STORED_FILE).n,
            "an unhealthy configuration is confirmed");
    if (is_ready() && is_in("configuration", "Refused"))
        request_again("configuration");
    return is_ready() && is_in("configuration", "Reverted");
}

static void check_reverted(void)
{
    REQUIRE(pod_capacity() == LIMIT_PODS_PER_NODE, "a reverted configuration is in effect");
    check_cause("configuration");
}

static void request_power(void)
{
    world.boots_at_request = world.boots;
    api_set_spec("{'power':{'request':'%d','action':'%s','bootID':'%s','nodeUID':'%s','"
                 "keepConfiguration':%s}}",
                 ++world.requests, scenario->action, machine.boot_id, api_node_text("metadata.uid"),
                 scenario->keep_configuration ? "true" : "false");
}

static bool is_power_completed(void)
{
    if (is_ready() && (is_in("power", "Failed") || is_in("power", "Expired")))
        request_again("power");
    return is_ready() && (is_in("power", "Completed") || world.clusters > 1);
}

static void check_power(void)
{
    const int boots = world.boots - world.boots_at_request - (world.stage == VERIFYING);
    REQUIRE(boots == 1 || (world.fault && boots > 1 && boots <= 3), "one request causes %d boots",
            boots);
    REQUIRE(world.fault || world.power_offs == cstr_eq(scenario->action, "Shutdown"),
            "a reboot and a shutdown are confused");
    REQUIRE(world.clusters == 1 + cstr_eq(scenario->action, "Reset"),
            "the node has founded %d clusters", world.clusters);
    check_running_node();
}

static void press_power_button(void)
{
    world.requests++;
    world.boots_at_request = world.boots;
    processes_signal_init(SIGTERM);
}

static bool has_restarted(void)
{
    return is_ready() && world.requests && world.boots > world.boots_at_request;
}

static void add_blank_disk(void)
{
    disk_init(&world.disks[1], 1024);
}

static void add_backup(void)
{
    const struct fat_place esp = disk_esp(disk_booted());
    MUST(fat_put(&esp, "backup", STR("restored"), START_S, NULL));
}

static void check_restored(void)
{
    REQUIRE(str_is(state_file(STORE_FILE), "restored"), "a new cluster runs instead of the backup");
    check_running_node();
}

static int read_backup(void *ctx, uint64_t at, void *p, size_t n)
{
    memcpy(p, (const char *)ctx + at, n);
    return 0;
}

/* As `keelson restore` leaves it: at the end of the image, not of the disk. */
static void add_backup_partition(void)
{
    static char backup[] = "restored";
    struct sim_disk *disk = disk_booted();
    struct gpt table;
    const struct gpt_partition p = volume_new_partition(BACKUP_PARTITION, gpt_type_linux,
                                                        4 * MIB / SECTOR_BYTES, MIB / SECTOR_BYTES);
    const struct backup_partition_source source = {read_backup, backup, 0, strlen(backup)};
    disk_init(disk, 6);
    MUST(gpt_read(&disk->io, &table, NULL));
    gpt_set(&table, BACKUP_PARTITION_NUMBER, &p);
    MUST(backup_partition_write(&disk->io, p.first, &source, NULL));
    MUST(gpt_write(&disk->io, &table, NULL));
    disk_init(disk, 1024);
}

static void add_backup_partition_and_blank_disk(void)
{
    add_backup_partition();
    add_blank_disk();
}

static void check_restored_and_erased(void)
{
    struct sim_disk *disk = disk_booted();
    struct gpt_partition p;
    char start[2 * BACKUP_PARTITION_HEADER_BYTES];
    const uint64_t at = volume_usable_end(&disk->io) * SECTOR_BYTES - disk_backup_bytes(0);
    disk->io.read(disk, at, start, sizeof start);
    REQUIRE(str_is(state_file(STORE_FILE), "restored"), "a new cluster runs instead of the backup");
    REQUIRE(!disk_partition(disk, BACKUP_PARTITION, &p) &&
                str_find(str_make(start, sizeof start), STR("restored")) < 0,
            "the backup stays on the disk");
    REQUIRE(disk_partition(disk, PARTITION_STATE, &p) && p.attributes == STATE_ATTRIBUTE_IN_USE &&
                (p.last - p.first) * SECTOR_BYTES > (uint64_t)512 * MIB,
            "the state partition has not grown, or is not marked as in use");
}

static bool reports_failed_arguments(void)
{
    return is_ready() && !loader_has_passed(NO_PODS_ARGUMENT) &&
           strstr(machine.screen, world.fault ? "kernel.arguments" : scenario->cause);
}

#define IN_FILE(argument) .config = "kernel: {arguments: [" argument "]}\n"
#define HAS_ARGUMENTS     IN_FILE(GOOD_ARGUMENT), .final_argument = GOOD_ARGUMENT
#define REQUESTS(word) \
    .argument = (word), .max_pods = GOOD_MAX_PODS, .trial_s = 30, .request = request_configuration
#define WRITES_NOTHING .read_only_firmware = true, .read_only_variables = true
#define BOOTS          .finished = is_ready, .check = check_running_node
#define UPGRADES \
    .trial_s = 60, .request = request_upgrade, .finished = is_upgraded, .check = check_running_node
#define ROLLS_BACK(text)                                                                    \
    .trial_s = 30, .cause = (text), .request = request_upgrade, .finished = is_rolled_back, \
    .check = check_rolled_back
#define FAILS_TRIAL(how, text) .defect = (how), .from_trial = true, ROLLS_BACK(text)
#define POWER(verb) \
    .action = (verb), .request = request_power, .finished = is_power_completed, .check = check_power

const struct scenario scenarios[] = {
    {"first-boot", .flashed = true, BOOTS},
    {"later-boot", BOOTS},
    {"lost-state", .prepare = lose_store, .finished = reports_lost_state, .check = check_stopped},
    {"upgrade", .prepare = image_fill_slot_b, UPGRADES},
    {"rollback", FAILS_TRIAL(DEFECT_PODS, START_ERROR), .no_hardware_watchdog = true},
    {"configuration", .max_pods = GOOD_MAX_PODS, .trial_s = 30, .request = request_configuration,
     .finished = is_configured, .check = check_configured},
    {"revert", .max_pods = BAD_MAX_PODS, .trial_s = 10, .cause = START_ERROR,
     .request = request_configuration, .finished = is_reverted, .check = check_reverted},
    {"install", .flashed = true, .config = "install:\n  disk: /dev/vdb\n",
     .gives_up = {"Restart the machine to try again", "boot order, and restart"},
     .prepare = add_blank_disk, BOOTS},
    {"reset", POWER("Reset")},
    {"restore", .flashed = true, .config = "restore: backup\n",
     .gives_up = {"no cluster runs before the backup is restored"}, .prepare = add_backup,
     .finished = is_ready, .check = check_restored},
    {"restore-partition", .flashed = true, .config = "restore: " BACKUP_PARTITION "\n",
     .gives_up = {"no cluster runs before the backup is restored"}, .prepare = add_backup_partition,
     .finished = is_ready, .check = check_restored_and_erased},
    {"shutdown", POWER("Shutdown")},

    {"repair", .is_variant = true, .prepare = damage_file_system, BOOTS},
    {"install-and-restore", .is_variant = true, .flashed = true,
     .config = "restore: " BACKUP_PARTITION "\ninstall:\n  disk: /dev/vdb\n",
     .gives_up = {"Restart the machine to try again", "boot order, and restart",
                  "no cluster runs before the backup is restored"},
     .prepare = add_backup_partition_and_blank_disk, .finished = is_ready,
     .check = check_restored_and_erased},
    {"watchdog-off", .is_variant = true, .config = "kernel: {watchdog: false}\n",
     .watchdog_off = true, BOOTS},
    {"slow-step", .is_variant = true, .slow_step = "disk", BOOTS},
    {"larger-disk", .is_variant = true, .prepare = enlarge_disk, BOOTS},
    {"reboot", .is_variant = true, POWER("Reboot")},
    {"power-button", .is_variant = true, .is_unplanned = true, .action = "Shutdown",
     .request = press_power_button, .finished = has_restarted, .check = check_power},
    {"reset-keeping-configuration", .is_variant = true, .keep_configuration = true, POWER("Reset")},
    {"first-upgrade", .is_variant = true, .has_workload = true, UPGRADES},
    {"upgrade-uncounted", .is_variant = true, WRITES_NOTHING, .from_trial = true, UPGRADES},
    {"rollback-uncounted", .is_variant = true, WRITES_NOTHING,
     FAILS_TRIAL(DEFECT_PODS, START_ERROR)},
    {"rollback-unmounted", .is_variant = true, .no_hardware_watchdog = true, WRITES_NOTHING,
     FAILS_TRIAL(DEFECT_STATE, "before it had mounted the state partition")},
    {"upgrade-without-variables", .is_variant = true, .read_only_variables = true, UPGRADES},
    {"upgrade-by-variables", .is_variant = true, .read_only_firmware = true, UPGRADES},
    {"rollback-by-variables", .is_variant = true, .read_only_firmware = true,
     FAILS_TRIAL(DEFECT_PANIC, "an early kernel panic")},
    {"rollback-workload", .is_variant = true, .has_workload = true,
     FAILS_TRIAL(DEFECT_WORKLOAD, "web is not ready")},
    {"rollback-process", .is_variant = true, FAILS_TRIAL(DEFECT_PROCESS, "dns keeps failing")},
    {"rollback-not-ready", .is_variant = true,
     FAILS_TRIAL(DEFECT_NOT_READY, "within 30 s: the node is not Ready")},
    {"rollback-system-image", .is_variant = true, FAILS_TRIAL(DEFECT_SYSTEM_IMAGE, "system image")},
    {"rollback-hang", .is_variant = true, .no_hardware_watchdog = true,
     FAILS_TRIAL(DEFECT_FREEZE, "the node hung")},
    {"slot-b-missed", .is_variant = true, .loader_misses_slot_b = true,
     ROLLS_BACK("hides the XBOOTLDR partition")},
    {"arguments", .is_variant = true, REQUESTS(GOOD_ARGUMENT), .final_argument = GOOD_ARGUMENT,
     .finished = is_configured, .check = check_configured},
    {"arguments-removed", .is_variant = true, WRITES_NOTHING, IN_FILE(GOOD_ARGUMENT), REQUESTS(""),
     .finished = is_configured, .check = check_configured},
    {"arguments-panic", .is_variant = true, HAS_ARGUMENTS, REQUESTS(PANIC_ARGUMENT),
     .cause = "an early kernel panic", .finished = is_reverted, .check = check_reverted},
    {"arguments-by-variables", .is_variant = true, .read_only_firmware = true, HAS_ARGUMENTS,
     REQUESTS(PANIC_ARGUMENT), .cause = "an early kernel panic", .finished = is_reverted,
     .check = check_reverted},
    {"arguments-unhealthy", .is_variant = true, REQUESTS(NO_PODS_ARGUMENT), .cause = START_ERROR,
     .finished = is_reverted, .check = check_reverted},
    {"arguments-in-file", .is_variant = true, .flashed = true, HAS_ARGUMENTS, BOOTS},
    {"arguments-in-file-unhealthy", .is_variant = true, .flashed = true, IN_FILE(NO_PODS_ARGUMENT),
     .cause = START_ERROR, .finished = reports_failed_arguments, .check = check_running_node},
    {"arguments-reset", .is_variant = true, IN_FILE(GOOD_ARGUMENT), .action = "Reset",
     .request = request_power, .finished = is_power_completed, .check = check_running_node},
    {"arguments-restore", .is_variant = true, .flashed = true,
     IN_FILE(GOOD_ARGUMENT) "restore: backup\n", .final_argument = GOOD_ARGUMENT,
     .gives_up = {"no cluster runs before the backup is restored"}, .prepare = add_backup,
     .finished = is_ready, .check = check_restored},
    {"arguments-upgrade", .is_variant = true, HAS_ARGUMENTS, UPGRADES},
    {"arguments-rollback-by-variables", .is_variant = true, .read_only_firmware = true,
     HAS_ARGUMENTS, FAILS_TRIAL(DEFECT_PANIC, "an early kernel panic")},
    {"arguments-rollback", .is_variant = true, HAS_ARGUMENTS,
     FAILS_TRIAL(DEFECT_PANIC, "an early kernel panic")},
    {0},
};
