/* See setup.h. */
#include "init/setup/setup.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "init/operations/operations.h"
#include "init/setup/setup_host.h"
#include "init/setup/setup_install.h"
#include "init/setup/setup_install_config.h"
#include "init/setup/setup_int.h"
#include "init/setup/setup_layers.h"
#include "init/setup/setup_nocloud.h"
#include "init/setup/setup_state.h"
#include "kernel-glue/boot/spawn.h"
#include "port/secret_file.h"

static const struct step {
    const char *name;
    int (*run)(struct setup *s, struct err *err);
    bool wants_fd;
} steps[] = {
    {"config-file", setup_config_file, true},
    {"config-stored", setup_config_stored, true},
    {"config-revert", setup_config_revert, true},
    {"disk-key", setup_disk_key, false},
    {"raise-format", setup_raise_format, true},
    {"deliver", setup_deliver, true},
    {"config-esp", setup_config_esp, false},
    {"deliver-esp", setup_deliver_esp, true},
    {"recovery-done", setup_recovery_done, false},
    {"open-esp", setup_open_esp, false},
    {"restore-keys", setup_restore_keys, true},
    {"restore-store", setup_restore_store, true},
    {"disk", setup_disk, false},
    {"state", setup_state, false},
    {"check", setup_check, false},
    {"reset", setup_reset, false},
    {"mark-in-use", setup_mark_in_use, false},
    {"boot-partition", setup_boot_partition, false},
    {"install-find", setup_install_find, false},
    {"install-fetch", setup_install_fetch, false},
    {"install-select", setup_install_select, false},
    {"install-write", setup_install_write, true},
    {"install-boot", setup_install_boot, false},
    {"nocloud-read", setup_nocloud_read, false},
    {"nocloud-write", setup_nocloud_write, true},
    {"nics", setup_nics, false},
    {"pod-modules", setup_pod_modules, false},
    {"system", setup_system, false},
    {"modules", setup_modules, false},
    {"links", setup_links, false},
    {"host", setup_host, false},
    {"seed", setup_seed, false},
    {"trial-watchdog", setup_trial_watchdog, false},
    {"trial-begin", setup_trial_begin, false},
    {"config-salvage", setup_config_salvage, true},
    {"panic-log", setup_panic_log, false},
    {"operation", setup_operation, true},
};

static int take_fd(struct setup *s, unsigned char *buffer, struct err *err)
{
    struct pollfd p = {.fd = SPAWN_CONTROL_FD, .events = POLLIN};
    struct imsg_in m;
    struct str flag;
    uint64_t format = 0;
    if (poll(&p, 1, 5000) <= 0 || imsg_recv(SPAWN_CONTROL_FD, buffer, LIMIT_IMSG_BYTES, &m) < 0)
        return err_set(err, E_TIMEOUT, "nothing was handed over");
    if (imsg_get(&m, TAG_DISK_KEY, &flag) && m.fd_count)
        s->key_fd = m.fds[--m.fd_count];
    if (imsg_get_u64(&m, TAG_STORED_FORMAT, &format))
        s->stored_format = (uint32_t)format;
    s->fd = imsg_take_fd(&m);
    s->secret_fd = imsg_take_fd(&m);
    imsg_close_fds(&m);
    if (s->fd < 0)
        return err_set(err, E_INVALID, "no descriptor was handed over");
    return secret_file_load_key(format >= SECRET_FILE_FORMAT ? s->key_fd : -1, role_get(ROLE_SETUP)->name, err);
}

static int run(struct setup *s, unsigned char *buffer, struct err *err)
{
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        if (strcmp(steps[i].name, s->argv[0]) != 0)
            continue;
        int rc = steps[i].wants_fd ? take_fd(s, buffer, err) : 0;
        return rc < 0 ? rc : steps[i].run(s, err);
    }
    return err_set(err, E_INVALID, "no such step");
}

int setup_main(int argc, char **argv)
{
    CLEANUP_FREE unsigned char *in = mem_alloc(LIMIT_IMSG_BYTES), *out = mem_alloc(LIMIT_IMSG_BYTES);
    struct err err = {0};
    struct imsg_out m;
    struct setup s = {.argc = argc - 1, .argv = argv + 1, .fd = -1, .secret_fd = -1, .key_fd = -1, .result = &m};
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
