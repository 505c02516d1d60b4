/* kernel-glue: watchdogs, the end of a shutdown, devices and the mounted ESP. */
#include <sys/sysinfo.h>

#include "kernel-glue/boot/boot_guard.h"
#include "kernel-glue/boot/button.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/machine.h"
#include "kernel-glue/boot/power.h"
#include "kernel-glue/boot/terminals.h"
#include "kernel-glue/boot/uevent.h"
#include "lib/base/mem.h"
#include "lib/port/machine_usage.h"
#include "machine/init/machine.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

enum { GUARD_MS = 60000, WATCHDOG_FD = 1000, FROZEN_MS = 3600 * 1000 };

bool has_defect(enum defect defect)
{
    return scenario->defect == defect && cstr_eq(running_version, NEW_VERSION);
}

void kernel_sleep_until(int64_t time_ms)
{
    int expired = -1;
    for (int i = 0; i < WATCHDOG_COUNT; i++)
        if (machine.watchdogs[i].due_ms && machine.watchdogs[i].due_ms <= time_ms)
            time_ms = machine.watchdogs[expired = i].due_ms;
    processes_observe_init();
    sim.now_ns = time_ms * MS;
    check_deadlines();
    if (expired < 0)
        return;
    trace("a watchdog resets the machine");
    REQUIRE(machine.frozen || machine.dead_disk, "a watchdog resets a machine that works");
    if (expired != GUARD)
        world.crash = "the node hung";
    if (expired == HARDWARE_WATCHDOG)
        world.hung_boot = world.boots;
    power_cycle(FAULT_POWER_CUT);
}

void kernel_freeze(void)
{
    machine.frozen = true;
    kernel_sleep_until(now_ms() + FROZEN_MS);
    trace("no watchdog is armed: the owner resets the machine");
    power_cycle(FAULT_POWER_CUT);
}

static void arm(enum watchdog_id id, int64_t timeout_ms)
{
    machine.watchdogs[id] = (struct watchdog){timeout_ms, now_ms() + timeout_ms};
}

void boot_guard_start(void)
{
    arm(GUARD, GUARD_MS);
}

void boot_guard_feed(void)
{
    arm(GUARD, GUARD_MS);
}

void boot_guard_stop(void)
{
    machine.watchdogs[GUARD].due_ms = 0;
}

int machine_watchdog_open(enum watchdog_kind kind, int timeout_s)
{
    const bool software =
        kind == WATCHDOG_SOFTWARE || (kind == WATCHDOG_FIRST && machine.has_softdog);
    const enum watchdog_id id = software ? SOFTWARE_WATCHDOG : HARDWARE_WATCHDOG;
    const bool exists =
        software ? machine.has_softdog : machine.has_drivers && !scenario->no_hardware_watchdog;
    if (!exists || machine.watchdogs[id].due_ms)
        return -1;
    trace("arms the %s watchdog", software ? "software" : "hardware");
    arm(id, timeout_s * INT64_C(1000));
    return WATCHDOG_FD + (int)id;
}

void machine_watchdog_feed(int fd)
{
    if (fd >= 0)
        arm(fd - WATCHDOG_FD, machine.watchdogs[fd - WATCHDOG_FD].timeout_ms);
}

void machine_watchdog_extend(int fd, int max_s)
{
    if (fd >= 0)
        arm(fd - WATCHDOG_FD, max_s * INT64_C(1000));
}

void machine_watchdog_disarm(int fd)
{
    if (fd >= 0)
        machine.watchdogs[fd - WATCHDOG_FD].due_ms = 0;
}

/* A failure here is a child that never finishes. */
static bool wait_for_child(const char *what, int patience_ms, struct power_watchdog watchdog)
{
    const bool stuck = fault_point(POINT_PROCESS, "wait for", what) || machine.dead_disk;
    watchdog.feed(watchdog.ctx);
    for (int ms = 0; stuck && ms < patience_ms; ms += 1000) {
        kernel_sleep_until(now_ms() + 1000);
        watchdog.feed(watchdog.ctx);
    }
    return !stuck;
}

bool power_end_processes(int grace_ms, struct power_watchdog watchdog)
{
    check_pods_terminated();
    if (!wait_for_child("all processes", grace_ms, watchdog))
        return false;
    runtime_end_containers(grace_ms);
    return true;
}

bool power_run_step(void (*step)(void), int patience_ms, struct power_watchdog watchdog)
{
    if (!wait_for_child("an unmount", patience_ms, watchdog))
        return false;
    step();
    return true;
}

void power_off(bool restart)
{
    check_reboot(restart);
    world.power_offs += !restart;
    if (fault_point(POINT_CALL, restart ? "reboot" : "power off", "") || machine.dead_disk)
        kernel_freeze();
    disk_booted()->io.sync(disk_booted());
    power_cycle(FAULT_POWER_CUT);
}

int sysinfo(struct sysinfo *info)
{
    *info = (struct sysinfo){.totalram = 1024, .mem_unit = MIB};
    return 0;
}

int machine_usage_read(int dir_fd, struct machine_usage *ret_usage)
{
    const int64_t bytes = INT64_C(1024) * MIB;
    *ret_usage = (struct machine_usage){.memory_bytes = bytes,
                                        .memory_available_bytes = bytes,
                                        .disk_bytes = bytes,
                                        .disk_available_bytes = bytes,
                                        .pids = 32768,
                                        .pids_free = 32768};
    return 0;
}

int uevent_open_writes(void)
{
    return fd_new((struct open_file){0});
}

int uevent_open(void)
{
    return fd_new((struct open_file){0});
}

int button_open(int *ret_fd, struct err *err)
{
    return err_set(err, E_NOT_FOUND, "no ACPI");
}

int machine_bind(const struct net_addr *at, bool stream, int *ret_fd, struct err *err)
{
    *ret_fd = fd_new((struct open_file){0});
    return 0;
}

size_t terminals_list(char ret_names[TERMINALS_MAX][TERMINAL_NAME_BYTES])
{
    STR_MUST_COPY(ret_names[0], TERMINAL_NAME_BYTES, STR("ttyS0"));
    return 1;
}

int terminal_open(const char *name)
{
    return fd_new((struct open_file){.kind = FILE_TERMINAL});
}

size_t terminal_columns(int fd)
{
    return 0;
}

int disks_watch_errors(const char *where, int *ret_fd, struct err *err)
{
    *ret_fd = fd_new((struct open_file){0});
    return 0;
}

int disks_geometry(int fd, uint64_t *ret_bytes, unsigned *ret_sector_bytes)
{
    *ret_bytes = device_of(fd_get(fd)->inode).disk->io.sectors * SECTOR_BYTES;
    *ret_sector_bytes = SECTOR_BYTES;
    return 0;
}

int disks_set_partition(int fd, unsigned number, uint64_t offset, uint64_t bytes, struct err *err)
{
    disk_add_device(device_of(fd_get(fd)->inode).disk, number, offset);
    return 0;
}

/* Only the ESP is mounted with this, and only its top directory is visible. */
int disks_mount(const char *device, const char *type, const char *where, bool read_only,
                const char *options, struct err *err)
{
    CLEANUP_BUF struct buf names, content;
    const struct fat_place esp = disk_esp(disk_booted());
    buf_init(&names, SCRATCH_BYTES);
    buf_init(&content, SCRATCH_BYTES);
    if (fault_point(POINT_READ, "mount", where))
        return err_set_errno(err, "mount %s", where);
    sim_fs_init(&machine.esp, false);
    MUST(fat_list(&esp, "", &names, NULL));
    for (struct str rest = buf_str(&names), line; str_split(&rest, '\n', &line) && line.n;) {
        const char *name = mem_strndup(line.p, line.n);
        buf_clear(&content);
        if (fat_get(&esp, name, &content, NULL) == 0)
            fs_put(machine.esp.root, name, buf_str(&content));
        else
            fs_make_dirs(machine.esp.root, name);
    }
    inode_sync(machine.esp.root);
    fs_link(machine.root, where, machine.esp.root);
    return 0;
}

static bool is_removed(const void *ctx, const char *path)
{
    CLEANUP_FREE char *top = mem_strndup(path, strcspn(path, "/"));
    return !fs_find(machine.esp.root, top);
}

void esp_write_back(void)
{
    const struct fat_place esp = disk_esp(disk_booted());
    MUST(fat_purge(&esp, is_removed, NULL, NULL));
    for (size_t i = 0; i < machine.esp.root->entry_count; i++) {
        const struct dir_entry *e = &machine.esp.root->entries[i];
        const struct sparse_bytes *b = &e->inode->durable;
        if (b->size)
            MUST(fat_put(&esp, e->name,
                         str_make(memcpy(mem_zalloc(b->size), b->data, b->filled), b->size),
                         START_S, NULL));
    }
}

int disks_unmount(const char *where)
{
    if (!fs_find(machine.root, where))
        return -E_NOT_FOUND;
    if (machine.esp.uncommitted)
        fs_flush(&machine.esp);
    fs_link(machine.root, where, NULL);
    return 0;
}

int disks_detach(const char *where)
{
    return disks_unmount(where);
}
