/* What holds in every scenario. loader.c checks the slots, and kernel.c the watchdogs' expiry. */
#include "port/disk_layout.h"
#include "port/machine_operation.h"
#include "port/shutdown.h"
#include "release/manifest.h"
#include "tests/sim/boot/sim.h"

enum { SHUTDOWN_MS = 15 * 1000, STUCK_SHUTDOWN_MS = 300 * 1000 };

/* After a failure or a hang, PID 1 may not know the requested length, and the shutdown may hang
 * too. */
void check_trial_length(void)
{
    const int64_t limit_ms = world.fault >= FAULT_FAILURE
                                 ? RELEASE_TRIAL_DEFAULT_S * 1000 +
                                       (int64_t)shutdown_limit_ms(DEFAULT_SHUTDOWN_MS) +
                                       STUCK_SHUTDOWN_MS
                                 : scenario->trial_s * 1000 + SHUTDOWN_MS;
    if (!machine.on_trial || world.now_ms - machine.booted_ms <= limit_ms)
        return;
    /* Where the firmware has not counted the boot, PID 1 needs its disk to learn of the trial. */
    const bool unknown =
        !machine.counted && !machine.has_softdog && (machine.frozen || machine.needs_restart);
    REQUIRE(unknown || loader_is_good(running_version), "the trial has not ended after %lld s",
            (long long)limit_ms / 1000);
    machine.on_trial = false;
}

static bool esp_has(const char *name)
{
    CLEANUP_BUF struct buf content;
    const struct fat_place esp = disk_esp(disk_booted());
    buf_init(&content, SCRATCH_BYTES);
    return fat_get(&esp, name, &content, NULL) == 0;
}

static void check_erased(void)
{
    REQUIRE(world.may_erase, "lost state is taken for a first boot");
    REQUIRE(!state_file(KEYS_FILE).n && !state_file(VOLUME_FILE).n && !state_file("node/reset").n &&
                !esp_has("admin.kubeconfig"),
            "the node starts after half a reset");
    REQUIRE(esp_has("keelson.yaml") == scenario->keep_configuration,
            "the reset has ignored keepConfiguration");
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

void check_reboot(bool restart)
{
    const struct watchdog *hardware = &machine.watchdogs[HARDWARE_WATCHDOG];
    REQUIRE(!restart || !hardware->timeout_ms || hardware->due_ms,
            "the watchdog is disarmed before reboot()");
    REQUIRE(world.fault || !machine.has_pods, "the machine goes down without stopping its pods");
    REQUIRE(world.fault || machine.state_released, "the state partition is left mounted");
    REQUIRE(world.fault || !world.confirmed,
            "the machine restarts after it has confirmed a release");
}

/* A step that has failed once may be left to the next boot. */
void check_running_node(void)
{
    struct gpt_partition state, boot;
    REQUIRE(scenario->no_hardware_watchdog || machine.watchdogs[HARDWARE_WATCHDOG].due_ms,
            "the node runs without its watchdog");
    REQUIRE(disk_partition(disk_booted(), PARTITION_STATE, &state) &&
                state.attributes == STATE_ATTRIBUTE_IN_USE,
            "the disk of a running node is not marked as in use, or is marked for a reset");
    if (world.fault == FAULT_FAILURE && world.stage == RUNNING)
        return;
    REQUIRE(disk_partition(disk_booted(), PARTITION_BOOT, &boot) && boot.first == state.last + 1 &&
                boot.last + 1 == volume_usable_end(&disk_booted()->io),
            "the partitions do not fill the disk");
    REQUIRE(esp_has("admin.kubeconfig"), "the ESP has no admin.kubeconfig");
}
