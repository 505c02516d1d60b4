/* PID 1: finds, checks and mounts the state partition. */
#include <stdio.h>
#include <unistd.h>

#include "base/log.h"
#include "init/init_int.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "port/file.h"

static void state_there(struct init *i)
{
    struct err err = {0};
    int fd, rc = file_open_dir(FILE_HERE, INIT_STATE_DIR, &fd, &err);
    if (rc == 0) {
        rc = supervisor_make_dirs(&i->sup, fd, &err);
        close(fd);
    }
    if (rc < 0) {
        log_err("%s", err.text);
        console_error(&i->console, err.text);
        return;
    }
    early_root_read_only();
    init_meet(i, NEED_STATE);
    if (i->met & NEED_CONFIG)
        init_restore_start(i);
    init_network_state_mounted(i);
}

/* A disk that cannot be grown is still a disk. */
static void grown(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0)
        log_warn("%s", message);
    init_meet(i, NEED_SPACE);
    if (i->restore_file[0] && (i->met & NEED_CONFIG))
        init_restore_start(i);
}

static void state_mounted(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct err err = {0};
    (void)result;
    if (rc < 0) {
        char text[192];
        snprintf(text, sizeof text,
                 "NO STATE DISK: all is kept in memory and lost at the next boot (%s)", message);
        log_err("%s", text);
        console_notice(&i->console, NOTICE_DISK, text);
        if (disks_mount_memory(INIT_STATE_DIR, &err) < 0) {
            log_err("%s", err.text);
            console_error(&i->console, err.text);
            return;
        }
        i->met |= NEED_SPACE;
    }
    state_there(i);
    if (!(i->met & NEED_SPACE))
        init_step(
            i, (struct setup_step){
                   .argv = {"grow", INIT_STATE_DIR}, .fd = -1, .gives_way = true, .done = grown});
}

void init_storage_start(struct init *i)
{
    init_step(
        i, (struct setup_step){.argv = {"state", INIT_STATE_DIR}, .fd = -1, .done = state_mounted});
}
