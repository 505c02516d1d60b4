/* The executor of machine/boot/boot.h: init.c produces the events, actions.c and steps.c do the
 * work. */
#ifndef INIT_INIT_INT_H
#define INIT_INIT_INT_H

#include "machine/boot/boot.h"
#include "machine/init/clock.h"
#include "machine/init/console.h"
#include "machine/init/recovery.h"
#include "machine/init/setup/boot_times.h"
#include "machine/init/setup/restore.h"
#include "machine/init/supervisor.h"
#include "machine/init/watchdog.h"

#define INIT_STATE_DIR "/state"

struct init {
    struct supervisor sup;
    struct console console;
    struct boot_times times;
    struct loop *loop;
    struct role_start start;
    struct init_clock clock;
    struct watchdogs watchdogs;
    struct recovery_offer recovery;
    struct restore restore;
    int button_fd, uevent_fd, disk_writes_fd;
    struct loop_fd button, uevents, disk_writes, disk_errors;
    struct loop_timer deadline;
    uint64_t disk_polls;
    int backup_fd;         /* from the setup page, or -1 */
    char disk[START_PATH]; /* keelson.disk */
    struct init_step {
        struct init *owner;
        enum boot_step id;
        int input_fd; /* for its next run, or -1 */
    } steps[STEP__COUNT];
    bool has_kernel_settings; /* now or earlier in this boot */
    bool kernel_outdated;     /* the configuration has changed since STEP_KERNEL last started */
    bool executing;           /* the queue of actions */
    struct imsg_in *message;  /* that the current event came with, or NULL */
    struct boot boot;
};

void init_actions_init(struct init *i);
/* Gives the event its time, steps the machine and executes the actions. An action may call it. */
void init_event(struct init *i, struct boot_event event);
/* The same, for an event whose actions may take from a message. Only from the event loop. */
void init_event_with(struct init *i, struct boot_event event, struct imsg_in *message);
/* Ends the priority that the API has over the kubelet and the runtime while it starts. */
void init_reset_cpu_weights(void);

/* BOOT_ACTION_RUN. BOOT_EVENT_STEP_DONE follows, perhaps at once. */
void init_run_step(struct init *i, const struct boot_action *action);

#endif
