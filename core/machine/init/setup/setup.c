/* See setup.h. */
#include "machine/init/setup/setup.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/release/format_gate.h"
#include "machine/init/operations/operations.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/init/setup/setup_nocloud.h"
#include "machine/init/setup/setup_state.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/port/secret_file.h"

static int (*const handlers[STEP__COUNT])(struct setup *s, struct err *err) = {
    [STEP_PANIC_RECORD] = setup_panic_record,
    [STEP_TRIAL_WATCHDOG] = setup_trial_watchdog,
    [STEP_TRIAL_BEGIN] = setup_trial_begin,
    [STEP_FIND_DISK] = setup_disk,
    [STEP_MOUNT_STATE] = setup_state,
    [STEP_CHECK_STATE] = setup_check,
    [STEP_RESET] = setup_reset,
    [STEP_MARK_IN_USE] = setup_mark_in_use,
    [STEP_READ_CONFIG] = setup_config_esp,
    [STEP_NOCLOUD_READ] = setup_nocloud_read,
    [STEP_NOCLOUD_WRITE] = setup_nocloud_write,
    [STEP_OPEN_CONFIG] = setup_open_esp,
    [STEP_SALVAGE_CONFIG] = setup_config_salvage,
    [STEP_HOST] = setup_host,
    [STEP_HOST_DHCP] = setup_host,
    [STEP_OPEN_BACKUP] = setup_open_backup,
    [STEP_NICS] = setup_nics,
    [STEP_POD_MODULES] = setup_pod_modules,
    [STEP_SYSTEM_IMAGE] = setup_system,
    [STEP_BOOT_PARTITION] = setup_boot_partition,
    [STEP_ARGUMENTS] = setup_arguments,
    [STEP_KERNEL] = setup_kernel,
    [STEP_MODULES] = setup_modules,
    [STEP_LINKS] = setup_links,
    [STEP_SEED] = setup_seed,
    [STEP_PANIC_LOG] = setup_panic_log,
    [STEP_TRIM] = setup_trim,
    [STEP_WRITE_KUBECONFIG] = setup_deliver_esp,
    [STEP_REMOVE_RECOVERY_KEY] = setup_recovery_done,
    [STEP_INSTALL_FIND] = setup_install_find,
    [STEP_INSTALL_FETCH] = setup_install_fetch,
    [STEP_INSTALL_SELECT] = setup_install_select,
    [STEP_INSTALL_SAVE] = setup_install_save,
    [STEP_INSTALL_WRITE] = setup_install_write,
    [STEP_INSTALL_BOOT] = setup_install_boot,
    [STEP_PARSE_CONFIG] = setup_config_file,
    [STEP_STORED_CONFIG] = setup_config_stored,
    [STEP_REVERT_CONFIG] = setup_config_revert,
    [STEP_FIREWALL] = setup_firewall,
    [STEP_DISK_KEY] = setup_disk_key,
    [STEP_RAISE_FORMAT] = setup_raise_format,
    [STEP_WRITE_FILE] = setup_deliver,
    [STEP_RESTORE_KEYS] = setup_restore_keys,
    [STEP_RESTORE_STORE] = setup_restore_store,
    [STEP_OPERATION] = setup_operation,
};

static int run(struct setup *s, unsigned char *buffer, struct err *err)
{
    struct pollfd p = {.fd = SPAWN_CONTROL_FD, .events = POLLIN};
    struct imsg_in m;
    struct str flag;
    uint64_t format = 0;
    if (poll(&p, 1, -1) <= 0 || imsg_recv(SPAWN_CONTROL_FD, buffer, LIMIT_IMSG_BYTES, &m) < 0)
        return err_set(err, E_CLOSED, "nothing was handed over");
    if (imsg_get(&m, TAG_DISK_KEY, &flag) && m.fd_count)
        s->key_fd = m.fds[--m.fd_count];
    if (imsg_get_u64(&m, TAG_STORED_FORMAT, &format))
        s->stored_format = (uint32_t)format;
    s->fd = imsg_take_fd(&m);
    s->secret_fd = imsg_take_fd(&m);
    imsg_close_fds(&m);
    const enum boot_step step = step_arguments_get(&m, &s->in);
    if (!handlers[step])
        return err_set(err, E_INVALID, "no such step");
    if (boot_step_rule(step)->takes_file && s->fd < 0)
        return err_set(err, E_INVALID, "no descriptor was handed over");
    int rc = secret_file_load_key(format_allows(format, GATE_SECRET_FILES) ? s->key_fd : -1, role_get(ROLE_SETUP)->name, err);
    return rc < 0 ? rc : handlers[step](s, err);
}

int setup_main(int argc, char **argv)
{
    CLEANUP_FREE unsigned char *in = mem_alloc(LIMIT_IMSG_BYTES), *out = mem_alloc(LIMIT_IMSG_BYTES);
    struct err err = {0};
    struct imsg_out m;
    struct setup s = {.fd = -1, .secret_fd = -1, .key_fd = -1, .result = &m};
    if (argc < 2 || !in || !out)
        return 1;
    log_init("setup", 2, LOG_INFO);
    imsg_begin(&m, out, LIMIT_IMSG_BYTES, MSG_DONE, 0);
    int rc = run(&s, in, &err);
    if (rc < 0) /* fields of a step that failed are not sent */
        imsg_begin(&m, out, LIMIT_IMSG_BYTES, MSG_DONE, 0);
    imsg_put_u64(&m, TAG_VALUE, (uint64_t)-rc);
    imsg_put_cstr(&m, TAG_TEXT, err.text);
    rc = imsg_send(SPAWN_CONTROL_FD, &m);
    if (rc < 0)
        log_err("%s: result: %s", argv[1], err_text(rc));
    return rc < 0 ? 1 : 0;
}
