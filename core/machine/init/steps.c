/* Executes the steps of lib/port/boot.h for PID 1: a few in this process, the rest in a child. */
#include <unistd.h>

#include "drivers/boot/shutdown_record.h"
#include "drivers/boot/unmount.h"
#include "drivers/host/host_quota.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/power.h"
#include "lib/ipc/step_msg.h"
#include "lib/port/file.h"
#include "machine/init/init_int.h"
#include "machine/init/operations/kernel_arguments.h"
#include "machine/init/setup/setup_nocloud.h"

/* Of a step in this process that reports its result later. */
enum { IN_PROGRESS = 1 };

struct call {
    struct init *init;
    const struct boot_arguments *arguments;
    int fd; /* taken over */
    int limit_ms;
    struct power_watchdog watchdog;
    struct boot_result result;
};

static struct boot_event step_done(enum boot_step step, struct boot_result result)
{
    return (struct boot_event){.type = BOOT_EVENT_STEP_DONE, .step = step, .result = result};
}

static int mount_memory(struct call *c, struct err *err)
{
    return disks_mount_memory(c->arguments->directory, err);
}

static int make_directories(struct call *c, struct err *err)
{
    int fd, rc = file_open_dir(FILE_HERE, c->arguments->directory, &fd, err);
    if (rc < 0)
        return rc;
    rc = supervisor_make_dirs(&c->init->sup, fd, err);
    close(fd);
    return rc;
}

static void state_loaded(void *ctx, const char *problem)
{
    struct init *i = ctx;
    struct err err = {0};
    const struct boot_result r = {.problem = str_of(problem ? problem : ""),
                                  .network_changed = i->sup.roles[ROLE_LEASE].outdated};
    if (supervisor_cluster_load(&i->sup, &err) < 0)
        log_err("%s", err.text);
    init_event(i, step_done(STEP_LOAD_STATE, r));
}

static int load_state(struct call *c, struct err *err)
{
    (void)err;
    if (!supervisor_state_load(&c->init->sup, c->arguments->on_trial, state_loaded))
        state_loaded(c->init, NULL);
    return IN_PROGRESS;
}

static int find_store(struct call *c, struct err *err)
{
    const struct supervisor *s = &c->init->sup;
    int fd, rc = file_open_dir(FILE_HERE, c->arguments->directory, &fd, err);
    if (rc < 0)
        return rc;
    c->result.has_cluster = s->start.join.role != JOIN_NONE ||
                            s->sockets[ROLE_SOCKET_DATASTORE] >= 0 || file_exists(fd, "store/hard");
    c->result.needs_restore = c->arguments->path && restore_wanted(fd, false, err) > 0;
    close(fd);
    return 0;
}

static void restored(void *ctx, int rc, const char *message)
{
    init_event(ctx, step_done(STEP_RESTORE, (struct boot_result){.rc = rc, .message = message}));
}

static int restore(struct call *c, struct err *err)
{
    struct init *i = c->init;
    (void)err;
    i->restore = (struct restore){
        .sup = &i->sup, .data = c->arguments->directory, .fd = c->fd, .done = restored, .ctx = i};
    restore_run(&i->restore);
    return IN_PROGRESS;
}

/* The steps of a shutdown block: the event loop has ended. Addresses and routes stay in the kernel,
 * so network volumes can still be written. */
static int kill_processes(struct call *c, struct err *err)
{
    (void)err;
    supervisor_done(&c->init->sup); /* closes directories on the state partition */
    return power_end_processes(c->limit_ms, c->watchdog) ? 0 : -E_TIMEOUT;
}

static void release_volumes(void)
{
    unmount_volumes(INIT_STATE_DIR);
}

static void release_state(void)
{
    host_quota_lift(INIT_STATE_DIR);
    shutdown_record_clean(INIT_STATE_DIR);
    unmount_state(INIT_STATE_DIR);
}

static const struct {
    int (*run)(struct call *c, struct err *err);
    void (*forked)(void); /* instead of `run`: it may get stuck in the kernel */
} own_steps[STEP__COUNT] = {
    [STEP_MOUNT_MEMORY] = {.run = mount_memory},
    [STEP_DIRECTORIES] = {.run = make_directories},
    [STEP_LOAD_STATE] = {.run = load_state},
    [STEP_FIND_STORE] = {.run = find_store},
    [STEP_RESTORE] = {.run = restore},
    [STEP_KILL_PROCESSES] = {.run = kill_processes},
    [STEP_UNMOUNT_VOLUMES] = {.forked = release_volumes},
    [STEP_UNMOUNT_STATE] = {.forked = release_state},
    [STEP_RELEASE_ISCSI] = {.forked = unmount_iscsi_disks},
};

static void run_in_process(struct init *i, const struct boot_action *a, int fd)
{
    struct err err = {0};
    struct call c = {.init = i,
                     .arguments = &a->arguments,
                     .fd = fd,
                     .limit_ms = boot_step_rule(a->step)->limit_ms,
                     .watchdog = {watchdogs_feed, &i->watchdogs},
                     .result.message = err.text};
    if (own_steps[a->step].run)
        c.result.rc = own_steps[a->step].run(&c, &err);
    else if (!power_run_step(own_steps[a->step].forked, c.limit_ms, c.watchdog))
        c.result.rc = -E_TIMEOUT;
    if (c.result.rc != IN_PROGRESS)
        init_event(i, step_done(a->step, c.result));
}

static struct boot_result summarize_config(const struct imsg_in *m, struct config *c)
{
    if (config_get(m, c) < 0)
        return (struct boot_result){.rc = -E_SYNTAX, .message = "keelson.yaml: malformed result"};
    return (struct boot_result){
        .name = str_of(c->name), .path = str_of(c->restore), .settings = str_of(c->install)};
}

static void report_kernel(struct init *i, int rc, const char *message)
{
    if (rc == -E_TIMEOUT)
        message = "kernel: the settings take more than a minute to apply: a module may hang while "
                  "it loads";
    if (!i->kernel_outdated)
        supervisor_configuration_kernel_done(&i->sup, rc < 0 ? message : NULL);
}

static void child_done(void *ctx, int rc, const char *message, struct imsg_in *m)
{
    const struct init_step *step = ctx;
    struct boot_result r = {.rc = rc, .message = message};
    struct config config;
    if (rc == 0 && (step->id == STEP_READ_CONFIG || step->id == STEP_SALVAGE_CONFIG))
        r = summarize_config(m, &config);
    else if (rc == 0)
        step_result_get(m, &r);
    else if (step->id == STEP_READ_CONFIG)
        r.has_nocloud = file_exists(FILE_HERE, DEVICE_NOCLOUD);
    if (step->id == STEP_MODULES)
        early_hurry(false);
    if (step->id == STEP_PANIC_LOG && r.problem.n) { /* makes the node look for findings now */
        step->owner->sup.report.device_changes++;
        supervisor_report_changed(&step->owner->sup);
    }
    if (step->id == STEP_KERNEL)
        report_kernel(step->owner, rc, message);
    init_event_with(step->owner, step_done(step->id, r), r.rc == 0 ? m : NULL);
}

/* A node without `kernel:` starts no process for it. */
static bool is_needed(const struct init *i, enum boot_step step)
{
    if (step == STEP_ARGUMENTS)
        return i->sup.configuration.sections.kernel || kernel_arguments_are_used(INIT_STATE_DIR);
    return step != STEP_KERNEL || i->has_kernel_settings;
}

void init_run_step(struct init *i, const struct boot_action *action)
{
    struct init_step *step = &i->steps[action->step];
    struct setup_step child = {.id = step->id,
                               .arguments = action->arguments,
                               .fd = step->input_fd,
                               .secret_fd = action->with_backup ? i->backup_fd : -1,
                               .gives_way = action->low_priority,
                               .done = child_done,
                               .ctx = step};
    step->input_fd = -1;
    if (boot_step_rule(step->id)->in_process) {
        run_in_process(i, action, child.fd);
        return;
    }
    if (step->id == STEP_KERNEL || step->id == STEP_ARGUMENTS)
        child.arguments.settings = i->sup.start.settings;
    if (step->id == STEP_KERNEL) {
        i->kernel_outdated = false;
        i->has_kernel_settings |= i->sup.configuration.sections.kernel;
    }
    const bool needed = is_needed(i, step->id);
    const int rc = needed ? supervisor_setup(&i->sup, &child) : 0;
    if (step->id == STEP_KERNEL && (rc < 0 || !needed))
        report_kernel(i, rc, "no process can be started");
    if (rc < 0 || !needed)
        init_event(i, step_done(step->id, (struct boot_result){.rc = rc, .message = err_text(rc)}));
}
