/*
 * One appliance, from power-on to power-off, in one process. A scenario runs once without a fault,
 * which numbers its fault points: each process start and stop, driver call and disk operation, each
 * start of a container and signal to one, the kubelet's registration and shutdown, and each write
 * of the NodeMachine. It then runs again for each point and each fault that applies there.
 *
 * Real: PID 1 from init_main (core/machine/boot, the supervisor), its setup steps and operations,
 * the code for slots, FAT, GPT, atomic files, erasing, signatures and configuration, the
 * installer's choice and layout of a disk, and the `node` process from node_role_run, with the
 * kubelet and the machine agent. It runs one pod, and in a trial the probe pod, on the fake runtime
 * of tests/sim/runtime.
 *
 * Modelled, by definitions that the linker prefers to the real ones:
 *   disk.c, file_system.c, libc.c   a disk with a write cache; ext4 as in tests/sim/world
 *   processes.c, sockets.c          processes, their sockets and the clock
 *   kernel.c, drivers.c             watchdogs, mounts, modules, the search for the disk, and the
 *                                   copying that the installer and a restore do
 *   loader.c                        the firmware and systemd-boot
 *   roles.c, node.c                 all other processes, and the node's certificates
 *   api.c, controllers.c            the API server and the controllers
 *
 * Not shown: a step runs without interleaving, so locks are not tested. Writes through the kernel's
 * or the firmware's FAT driver are atomic, and looking up a name never fails. Both releases of an
 * upgrade have this code. There is no TPM, Secure Boot, cidata volume, split kernel image,
 * installer in memory, service proxy, offline copy of the pods or second node.
 */
#ifndef TESTS_SIM_BOOT_SIM_H
#define TESTS_SIM_BOOT_SIM_H

#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/codec/json.h"
#include "tests/sim/boot/storage.h"
#include "tests/sim/runtime/table.h"
#include "tests/sim/world/simulation.h"

#define OLDEST_VERSION   "8.0.0"
#define OLD_VERSION      "9.0.0"
#define NEW_VERSION      "9.0.1"
#define LAYER_DIGEST     "1111111111111111111111111111111111111111111111111111111111111111"
#define IMAGE_ARGUMENTS  "quiet"
#define GOOD_ARGUMENT    "iommu=pt"
#define PANIC_ARGUMENT   "mem=1M"
#define NO_PODS_ARGUMENT "module_blacklist=veth"

/* On the state partition. Each holds the name of the cluster. */
#define KEYS_FILE   "keys/ca.crt"
#define STORE_FILE  "store/hard"
#define VOLUME_FILE "volumes/data"

#define WORKLOAD    "web" /* the container of the pod that the node runs */
#define START_ERROR "the shim has crashed"

enum { BAD_MAX_PODS = 13, GOOD_MAX_PODS = 50, WORKLOAD_STOP_MS = 3000, SCRATCH_BYTES = 1 << 20 };

enum fault {
    FAULT_NONE,
    FAULT_POWER_CUT, /* all unflushed writes are lost */
    FAULT_TORN,      /* a power cut that keeps a random part of them */
    FAULT_REORDERED, /* a power cut that keeps all names, and only the last of several writes */
    FAULT_FAILURE,   /* this one call fails, or the process dies */
    FAULT_HANG,      /* the process stops until it is killed */
    FAULT_FREEZE,    /* all processes stop */
    FAULT_DEAD_DISK, /* every disk operation hangs until the next boot */
    FAULT_COUNT
};

enum point { POINT_PROCESS, POINT_CALL, POINT_READ, POINT_WRITE, POINT_FLUSH };
enum defect {
    DEFECT_NONE,
    DEFECT_PODS,
    DEFECT_WORKLOAD,
    DEFECT_PROCESS,
    DEFECT_NOT_READY,
    DEFECT_SYSTEM_IMAGE,
    DEFECT_FREEZE,
    DEFECT_STATE, /* its partition does not mount */
    DEFECT_PANIC  /* before PID 1 */
};
enum watchdog_id { GUARD, SOFTWARE_WATCHDOG, HARDWARE_WATCHDOG, WATCHDOG_COUNT };

struct scenario {
    const char *name;
    bool is_variant;    /* of another scenario */
    bool flashed;       /* starts from the disk image, not from a node that has run */
    const char *config; /* added to keelson.yaml */
    bool no_hardware_watchdog, read_only_firmware, loader_misses_slot_b;
    bool watchdog_off;        /* in `config` */
    bool read_only_variables; /* of the firmware */
    enum defect defect;       /* of NEW_VERSION */
    bool from_trial;          /* the faults begin with the boot of NEW_VERSION */
    bool has_workload;        /* so a release waits for the leader's verdict */
    const char *slow_step;    /* takes longer than its first time limit */
    int trial_s, max_pods;
    const char *argument;       /* of the kernel, in the NodeConfiguration; "": an empty list */
    const char *final_argument; /* that the machine must run with in the end; or NULL */
    const char *action;         /* of spec.power */
    bool keep_configuration;
    bool is_unplanned;       /* so the kubelet leaves the pods to PID 1 */
    const char *cause;       /* of the rollback without a fault */
    const char *gives_up[3]; /* on the screen when a failure needs a restart by hand */
    void (*prepare)(void);   /* optional: with the machine off */
    void (*request)(void);   /* optional: once the node is Ready; the faults begin here */
    bool (*finished)(void);
    void (*check)(void); /* when it has finished, and again after one more boot */
};

/* What survives a power cut. It points only into itself and to world_alloc's memory. */
extern struct world {
    /* At world_save: the clock and the seed, and the fake runtime's pods. */
    struct simulation saved;
    struct pod_table saved_pods;
    size_t used_bytes;
    enum { PREPARING, RUNNING, VERIFYING, DONE } stage;
    bool has_begun, counting;
    int points, boots, boots_at_request, requests, trials, argument_trials, power_offs, clusters;
    enum fault fault;      /* that has happened */
    bool cause_may_differ; /* because of that fault */
    struct sim_disk disks[DISK_COUNT];
    int boot_disk;
    bool prefers_second_disk;
    char one_shot_entry[64], default_entry[64]; /* systemd-boot's EFI variables */
    const char *crash; /* what pstore or a watchdog has recorded; or NULL */
    /* Boots by their number; 0: none. The last that was Ready and had no shutdown, the last that
     * the hardware watchdog ended, and a bit for each that was shut down without a fault. */
    int cut_boot, hung_boot;
    unsigned clean_boots;
    bool new_release_probed, confirmed, uploaded, may_erase;
    struct api_change *last_change; /* the API's objects */
    int revision;
} world;

/* Zeroed at power-on. */
extern struct machine {
    int64_t booted_ms, finished_ms, ready_ms;
    char boot_id[16], screen[4096], loader_entries[1024], command_line[128];
    bool on_trial, counted, frozen, dead_disk, has_drivers, has_softdog, state_released, serving,
        workload_killed;
    bool signal_lost;   /* the runtime has died when it was to signal a container */
    bool needs_restart; /* outside a trial, it need not recover from its fault by itself */
    enum fault fault;   /* of this boot */
    /* When PID 1 learned the trial's length, and began these two; 0: it has not. */
    int64_t trial_read_ms, shutdown_ms, configuration_trial_ms;
    int max_pods;
    struct json *status; /* the NodeMachine, for api_status */
    struct arena status_arena;
    int status_revision;
    struct watchdog {
        int64_t timeout_ms, due_ms; /* due_ms 0: not armed */
    } watchdogs[WATCHDOG_COUNT];
    struct inode *root;
    struct sim_fs memory, esp;
} machine;

extern const struct scenario scenarios[], *scenario;
extern bool quick; /* see boot_sim.c */
/* The same object as keelson_version, for the loader to set. */
extern char running_version[VERSION_TEXT_BYTES] __asm__("keelson_version");

static inline int64_t now_ms(void)
{
    return sim.now_ns / MS;
}

/* boot_sim.c */
void trace(const char *fmt, ...) PRINTF_LIKE(1, 2);
_Noreturn void fail(const char *fmt, ...) PRINTF_LIKE(1, 2);
#define REQUIRE(condition, ...) ((condition) ? (void)0 : fail(__VA_ARGS__))
#define MUST(call)              REQUIRE((call) >= 0, "the model cannot %s", #call)
/* True: the caller must fail, and errno is set. Other faults do not return. */
bool fault_point(enum point kind, const char *verb, const char *object);
/* loss: a kind of power cut; FAULT_NONE: the caches are written first. */
_Noreturn void power_cycle(enum fault loss);

/* memory.c */
void *world_alloc(size_t size_bytes); /* zeroed */
struct str world_copy(struct str text);
struct world *world_save(void); /* for free() */
void world_restore(const struct world *saved);
void memory_power_on(void); /* frees all of mem_alloc */

/* disk.c, file_system.c */
void disk_power_cut(struct sim_disk *disk, enum fault loss);
void fs_power_cut(struct sim_fs *fs, enum fault loss);

/* images.c */
void images_init(void);
struct str image_kernel(const char *version);
struct str image_system(const char *version);
const char *image_system_path(const char *version); /* on the state partition */
struct str image_empty_fat(void);
void image_flash(struct sim_disk *disk);
void image_copy_files(struct sim_disk *disk, const struct fat_place *esp, struct str config);
void image_fill_slot_b(void); /* with OLDEST_VERSION */
const char *image_version(const char *file_name);
void image_upload(void);
void image_unpack_root(void);

/* loader.c */
void loader_boot(void);
bool loader_has_passed(const char *argument);
bool loader_has_trial_entry(void);
bool loader_is_good(const char *version);

/* kernel.c */
/* Advances the clock, unless a watchdog expires first. */
void kernel_sleep_until(int64_t time_ms);
_Noreturn void kernel_freeze(void);
bool has_defect(enum defect defect);

/* owner.c */
/* Acts whenever the machine is idle. Returns the time by which it must be called again. */
int64_t owner_turn(void);

/* invariants.c */
void check_deadlines(void);
void check_cluster_start(void);
void check_status(void);
void check_pods_terminated(void);
void check_reboot(bool restart);
void check_running_node(void);
void check_arguments(void);

/* runtime.c */
const struct fake_container *runtime_workload(void); /* if it is running; else NULL */
int runtime_pod_count(void);                         /* of those that have a sandbox */
void runtime_end_containers(int grace_ms);           /* SIGTERM, and then SIGKILL */

/* api.c */
void api_disconnect(void);

/* controllers.c */
void api_store_baseline(void);
const char *api_node_text(const char *path);               /* of the Node; or "" */
void api_set_spec(const char *fmt, ...) PRINTF_LIKE(1, 2); /* JSON with ' for " */
/* A text of status.PART for the owner's last request, or "". */
const char *api_status(const char *part, const char *member);

#endif
