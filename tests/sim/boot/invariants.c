/* What holds in every scenario. loader.c checks the slots, and kernel.c the watchdogs' expiry. */
#include <stdio.h>

#include "drivers/boot/shutdown_record.h"
#include "lib/port/disk_layout.h"
#include "lib/port/machine_operation.h"
#include "lib/port/shutdown.h"
#include "lib/release/manifest.h"
#include "tests/sim/boot/sim.h"

enum {
    MARGIN_MS = 2000,
    SHUTDOWN_MS = 15 * 1000,
    STUCK_SHUTDOWN_MS = 120 * 1000, /* the limits of all that follows the pods */
    HANG_MS = 60 * 1000,            /* until a step is killed, or a watchdog expires */
    REBOOT_HANG_MS = 600 * 1000,
};

/* Outside a trial, a machine that freezes may have no watchdog. See check_reboot. */
static void check_shutdown_length(void)
{
    int64_t limit_ms = SHUTDOWN_MS;
    if (machine.fault)
        limit_ms = (int64_t)shutdown_limit_ms(DEFAULT_SHUTDOWN_MS) + STUCK_SHUTDOWN_MS +
                   (machine.frozen ? REBOOT_HANG_MS : 0);
    REQUIRE(now_ms() - machine.shutdown_ms <= limit_ms || (machine.frozen && !machine.on_trial),
            "the shutdown has not ended after %lld s", (long long)limit_ms / 1000);
}

static void check_configuration_trial_length(void)
{
    const int64_t limit_ms =
        scenario->trial_s * 1000 + MARGIN_MS + (machine.fault == FAULT_HANG ? HANG_MS : 0);
    REQUIRE(now_ms() - machine.configuration_trial_ms <= limit_ms || machine.frozen ||
                machine.dead_disk,
            "the configuration is still on trial after %lld s", (long long)limit_ms / 1000);
}

/* Until its shutdown begins. A fault can keep PID 1 from reading the requested length. */
static void check_trial_length(void)
{
    int64_t limit_ms = scenario->trial_s * INT64_C(1000);
    if ((machine.fault || has_defect(DEFECT_STATE)) && !machine.trial_read_ms)
        limit_ms = RELEASE_TRIAL_DEFAULT_S * INT64_C(1000);
    else if (machine.fault && machine.trial_read_ms - machine.booted_ms > limit_ms)
        limit_ms = machine.trial_read_ms - machine.booted_ms;
    limit_ms += MARGIN_MS + (machine.frozen ? HANG_MS : 0);
    if (!machine.on_trial || now_ms() - machine.booted_ms <= limit_ms)
        return;
    /* Where the firmware has not counted the boot, PID 1 needs its disk to learn of the trial. */
    const bool unknown =
        !machine.counted && !machine.has_softdog && (machine.frozen || machine.needs_restart);
    REQUIRE(unknown || loader_is_good(running_version), "the trial has not ended after %lld s",
            (long long)limit_ms / 1000);
    machine.on_trial = false;
}

void check_deadlines(void)
{
    if (machine.shutdown_ms)
        check_shutdown_length();
    else if (machine.configuration_trial_ms)
        check_configuration_trial_length();
    else
        check_trial_length();
}

static bool esp_has(const char *name)
{
    CLEANUP_BUF struct buf content;
    const struct fat_place esp = disk_esp(disk_booted());
    buf_init(&content, SCRATCH_BYTES);
    return fat_get(&esp, name, &content, NULL) == 0;
}

static bool esp_sectors_have(struct str text)
{
    static char bytes[256 << 10]; /* more than the volume has */
    disk_booted()->io.read(disk_booted(), disk_esp(disk_booted()).at, bytes, sizeof bytes);
    return str_find(str_make(bytes, sizeof bytes), text) >= 0;
}

static void check_erased(void)
{
    REQUIRE(world.may_erase, "lost state is taken for a first boot");
    REQUIRE(!state_file(KEYS_FILE).n && !state_file(VOLUME_FILE).n && !state_file("node/reset").n &&
                !esp_has("admin.kubeconfig"),
            "the node starts after half a reset");
    REQUIRE(esp_has("keelson.yaml") == scenario->keep_configuration,
            "the reset has ignored keepConfiguration");
    REQUIRE(esp_sectors_have(STR("name: node1")) == scenario->keep_configuration,
            "the reset has left keelson.yaml in the free space");
    REQUIRE(esp_has(FIRMWARE_FILE), "the reset has erased the firmware");
}

void check_cluster_start(void)
{
    const struct str cluster = state_file(STORE_FILE);
    REQUIRE(fs_find(machine.root, "/state"), "the cluster starts without the state partition");
    REQUIRE(world.boot_disk || !world.disks[1].io.sectors, "the installer starts a cluster");
    REQUIRE(!state_file("store/restoring").n, "the cluster starts after half a restore");
    if (cluster.n)
        REQUIRE(str_eq(state_file(KEYS_FILE), cluster) &&
                    (!world.clusters || str_eq(state_file(VOLUME_FILE), cluster)),
                "the cluster starts with a part of its data");
    else if (world.clusters)
        check_erased();
}

void check_status(void)
{
    if (world.confirmed || !cstr_eq(api_status("release", "phase"), "Confirmed"))
        return;
    REQUIRE(world.new_release_probed && !scenario->defect, "an unhealthy release is confirmed");
    REQUIRE(loader_is_good(NEW_VERSION), "a release is reported as confirmed, but is not good");
    world.confirmed = true;
    machine.on_trial = false;
}

/* When PID 1 is about to signal all processes. */
void check_pods_terminated(void)
{
    REQUIRE(machine.fault || scenario->is_unplanned || !runtime_pod_count(),
            "the kubelet has not terminated its pods for a planned shutdown");
}

void check_reboot(bool restart)
{
    const struct watchdog *hardware = &machine.watchdogs[HARDWARE_WATCHDOG];
    const bool has_watchdog =
        hardware->timeout_ms || (!scenario->no_hardware_watchdog && !scenario->watchdog_off &&
                                 !machine.fault && !has_defect(DEFECT_SYSTEM_IMAGE));
    REQUIRE(!restart || !has_watchdog || hardware->due_ms, "the watchdog is not armed in reboot()");
    REQUIRE(machine.fault || !runtime_workload(),
            "the machine goes down without stopping its pods");
    REQUIRE((machine.fault && !machine.signal_lost) || !machine.workload_killed,
            "a pod is killed within its grace period");
    REQUIRE(machine.fault || machine.state_released, "the state partition is left mounted");
    REQUIRE(!world.confirmed, "the machine restarts after it has confirmed a release");
}

/* The report may name a later boot, which lost power before it was Ready. A reset erases it. */
static void check_shutdown_report(void)
{
    const struct str text = state_file("unclean-shutdown");
    const bool may_be_lost = world.fault == FAULT_FAILURE || world.fault == FAULT_HANG ||
                             (scenario->action && cstr_eq(scenario->action, "Reset"));
    char copy[128], cause = 0;
    int boot = 0;
    str_shorten(copy, sizeof copy, text);
    REQUIRE(!text.n || sscanf(copy, "%c boot-%d", &cause, &boot) == 2, "the report is damaged");
    REQUIRE(!(world.clean_boots >> boot & 1), "a clean shutdown is reported as unclean");
    REQUIRE(may_be_lost || boot >= world.cut_boot, "an unclean shutdown is not reported");
    if (boot && boot == world.boots - 1)
        REQUIRE((cause == SHUTDOWN_WATCHDOG) == (boot == world.hung_boot),
                "an unclean shutdown has the wrong cause");
}

/* A step that has failed once may be left to the next boot. */
void check_running_node(void)
{
    struct gpt_partition state, boot;
    REQUIRE(runtime_workload(), "the node is Ready, but its pod does not run");
    /* A fault can postpone the trial of arguments to the last boot, which is short. */
    REQUIRE(runtime_pod_count() == 1 ||
                (world.stage == VERIFYING && loader_has_passed("keelson.arguments=trial")),
            "the probe pod is left after the trial");
    REQUIRE(scenario->no_hardware_watchdog ||
                !machine.watchdogs[HARDWARE_WATCHDOG].due_ms == scenario->watchdog_off,
            "the node runs without its watchdog, or with one that is turned off");
    check_shutdown_report();
    REQUIRE(disk_partition(disk_booted(), PARTITION_STATE, &state) &&
                state.attributes == STATE_ATTRIBUTE_IN_USE,
            "the disk of a running node is not marked as in use, or is marked for a reset");
    if (machine.fault == FAULT_FAILURE)
        return;
    REQUIRE(disk_partition(disk_booted(), PARTITION_BOOT, &boot) && boot.first == state.last + 1 &&
                boot.last + 1 == volume_usable_end(&disk_booted()->io),
            "the partitions do not fill the disk");
    REQUIRE(world.boot_disk || esp_has(FIRMWARE_FILE), "the ESP has lost the firmware");
    REQUIRE(esp_has("admin.kubeconfig"), "the ESP has no admin.kubeconfig");
}

/* A fault can defeat the one trial that those of keelson.yaml get. */
void check_arguments(void)
{
    const bool reported = strstr(machine.screen, "kernel.arguments");
    REQUIRE(!loader_has_passed(NO_PODS_ARGUMENT), "unhealthy arguments stay in effect");
    REQUIRE(loader_has_passed(GOOD_ARGUMENT) == !!scenario->final_argument ||
                (world.fault && reported),
            "the command line is \"%s\"", machine.command_line);
    REQUIRE(!loader_has_trial_entry() || reported, "a trial is left for the next boot");
}
