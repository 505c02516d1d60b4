/* What the files of core/machine/boot share. See boot.h. */
#ifndef BOOT_BOOT_INT_H
#define BOOT_BOOT_INT_H

#include "lib/base/str_buffer.h"
#include "machine/boot/boot.h"

/* A region's next state, and the pause before that state's step. */
struct boot_next {
    enum boot_state state;
    int delay_ms;
};

enum { BOOT_RETRY_DELAY = -1 }; /* the retry_ms of the step that has just ended */

static inline struct boot_next boot_go(enum boot_state state)
{
    return (struct boot_next){state, 0};
}

static inline struct boot_next boot_retry_from(enum boot_state state)
{
    return (struct boot_next){state, BOOT_RETRY_DELAY};
}

static inline bool boot_has(const struct boot *b, unsigned conditions)
{
    return (b->conditions & conditions) == conditions;
}

static inline bool boot_is_installer_in_memory(const struct boot *b)
{
    return b->options.medium == BOOT_FROM_ISO || b->options.medium == BOOT_FROM_NETWORK;
}

/* Handlers: of the result of a state's step, of a step that belongs to no state, and of another
 * event or a timer. */
typedef struct boot_next boot_state_fn(struct boot *b, const struct boot_result *r);
typedef void boot_task_fn(struct boot *b, const struct boot_result *r);
typedef void boot_event_fn(struct boot *b, const struct boot_event *e);

/* boot.c */
/* Changes the state's region. The result of the previous state's step is then ignored. */
void boot_enter(struct boot *b, enum boot_state state);
/* For a step that belongs to no state. If it is running, it runs once more. */
void boot_request(struct boot *b, enum boot_step step, int delay_ms);
void boot_set_timer(struct boot *b, enum boot_timer timer, int64_t delay_ms);
void boot_cancel_timer(struct boot *b, enum boot_timer timer);

/* actions.c */
/* Queues an action, whose other members the caller sets. */
struct boot_action *boot_act(struct boot *b, enum boot_action_type type);
struct boot_action *boot_act_text(struct boot *b, enum boot_action_type type, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void boot_log(struct boot *b, enum log_level level, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* Shows a notice without logging it; "" clears it. False: it was shown already. */
bool boot_show(struct boot *b, enum boot_notice notice, const char *text);
/* The same, and logs the text if it is new. */
bool boot_notify(struct boot *b, enum boot_notice notice, enum log_level level, const char *fmt,
                 ...) PRINTF_LIKE(4, 5);
/* Logs a failure, and shows it as the last error. */
boot_task_fn boot_report;
void boot_run(struct boot *b, enum boot_step step);

/* disk.c */
void boot_disk_start(struct boot *b);
boot_state_fn boot_disk_found, boot_disk_mounted, boot_disk_mounted_checked,
    boot_disk_mounted_memory, boot_disk_checked, boot_disk_erased, boot_disk_prepared;
boot_task_fn boot_disk_marked;
boot_event_fn boot_disk_is_slow;

/* node.c */
boot_state_fn boot_node_config_read, boot_node_nocloud_read, boot_node_nocloud_written,
    boot_node_loaded, boot_node_arguments_checked, boot_node_store_found, boot_node_backup_opened,
    boot_node_restored;
boot_task_fn boot_node_kubeconfig_written, boot_node_recovery_key_removed;
boot_event_fn boot_node_kubeconfig, boot_node_recovery_certified, boot_node_restart,
    boot_node_reconfigured;

/* network.c */
/* Derives BOOT_HAS_NETWORK_CONFIG and BOOT_HAS_ADDRESS from the other conditions. */
void boot_network_update(struct boot *b);
/* Starts the time limit, if `lease` has what DHCP waits for: its settings and its saved leases. */
void boot_network_await_address(struct boot *b);
/* `lease` starts over, so its addresses are not the node's. */
void boot_network_forget(struct boot *b);
boot_state_fn boot_network_identified;
boot_task_fn boot_network_seed_saved;
boot_event_fn boot_network_lease, boot_network_clock_stepped;

/* devices.c */
boot_task_fn boot_devices_system_mounted, boot_devices_modules_loaded, boot_devices_links_updated,
    boot_devices_kernel_configured, boot_devices_trimmed;
boot_event_fn boot_devices_hotplug;

/* install.c */
/* Both return the installer's first state. */
enum boot_state boot_install_start_in_memory(struct boot *b);
enum boot_state boot_install_start(struct boot *b, struct str settings);
boot_state_fn boot_install_found, boot_install_fetched, boot_install_saved, boot_install_selected,
    boot_install_written, boot_install_activated;
boot_event_fn boot_install_submitted, boot_install_rescued;

/* rescue.c */
void boot_rescue_start(struct boot *b);
void boot_rescue_config_valid(struct boot *b);
void boot_rescue_dismiss(struct boot *b);
boot_state_fn boot_rescue_opened, boot_rescue_salvaged;
boot_task_fn boot_rescue_panic_logged;
boot_event_fn boot_rescue_not_ready, boot_rescue_node_ready;

/* trial.c */
enum boot_trial_input {
    TRIAL_INPUT_NOT_COUNTED, /* by the boot loader */
    TRIAL_INPUT_DETECTED,
    TRIAL_INPUT_MOUNTED,
    TRIAL_INPUT_CONFIRMED,
    TRIAL_INPUT_DEADLINE,
    TRIAL_INPUT_STOPPED, /* all processes have */
};
void boot_trial_start(struct boot *b);
void boot_trial_input(struct boot *b, enum boot_trial_input input);
/* Whether this boot is or was a trial. */
bool boot_trial_is_detected(const struct boot *b);
boot_task_fn boot_trial_watchdog_loaded, boot_trial_begun;
boot_event_fn boot_trial_status, boot_trial_deadline;

/* power.c */
/* Gives the pods their time. Does nothing if the machine is going down already. */
void boot_power_shut_down(struct boot *b, bool restart);
boot_state_fn boot_power_killed, boot_power_volumes_unmounted, boot_power_state_unmounted,
    boot_power_iscsi_released;
boot_event_fn boot_power_requested, boot_power_signal, boot_power_button, boot_power_disk_error,
    boot_power_pods_stopped, boot_power_processes_stopped;

#endif
