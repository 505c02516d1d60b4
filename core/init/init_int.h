/* State and functions that the parts of PID 1 share. See init.h for the boot sequence. */
#ifndef INIT_INIT_INT_H
#define INIT_INIT_INT_H

#include "init/console.h"
#include "init/init_config.h"
#include "init/init_devices.h"
#include "init/init_host.h"
#include "init/init_install.h"
#include "init/init_network.h"
#include "init/init_nocloud.h"
#include "init/init_recovery.h"
#include "init/init_rescue.h"
#include "init/init_storage.h"
#include "init/init_trial.h"
#include "init/setup/boot_times.h"
#include "init/setup/restore.h"
#include "init/supervisor.h"

#define INIT_STATE_DIR "/state"

struct init {
    struct supervisor sup;
    struct console console;
    struct boot_times times;
    struct loop *loop;
    struct role_start start;
    unsigned met; /* enum role_need */
    int watchdog_fd, button_fd;
    struct loop_fd button;
    struct loop_timer feed, calm;
    bool restart;
    char restore_file[START_PATH]; /* on the ESP; or "" */
    struct restore restoring;
    struct init_config config;
    struct init_devices devices;
    struct init_host host;
    struct init_install install;
    struct init_network network;
    struct init_recovery recovery;
    struct init_rescue rescue;
    struct init_nocloud nocloud;
    struct init_storage storage;
    struct init_trial trial;
};

/* Records prerequisites (enum role_need) as met and starts the processes that waited for them. */
void init_meet(struct init *i, unsigned need);
/* Runs a setup step in a child. One that hangs or crashes is run again. `done` receives i as its
 * context. */
void init_step(struct init *i, struct setup_step s);
/* Initializes a timer that is not armed; `fire` receives i. */
void init_timer(struct init *i, struct loop_timer *timer, void (*fire)(void *ctx));
/* The configuration has been applied: gives the API priority until it serves. */
void init_configured(struct init *i);

/* Terminates the pods gracefully, stops all processes, and restarts the machine or powers it off.
 * Does nothing if the machine is going down already. */
void init_shut_down(struct init *i, bool restart);
/* The same as actions of init_operation_done. */
void init_power_reboot(struct init *i, struct imsg_in *result);
void init_power_off(struct init *i, struct imsg_in *result);

/* supervisor_options.operation_done; ctx is the struct init. */
void init_operation_done(void *ctx, enum machine_operation operation, struct imsg_in *result);

/* With configuration and state present: restores a backup if one is named, then meets NEED_DATA. */
void init_restore_start(struct init *i);

#endif
