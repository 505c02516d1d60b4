/* PID 1: restores the backup that keelson.yaml names before the cluster starts. */
#include <stdio.h>
#include <unistd.h>

#include "base/log.h"
#include "init/init_int.h"
#include "port/file.h"

/* What was to be restored is not given up for a new cluster: who corrects keelson.yaml starts
 * again. */
static void restored(void *ctx, int rc, const char *message)
{
    struct init *i = ctx;
    char text[256];
    if (rc == 0) {
        init_meet(i, NEED_DATA);
        return;
    }
    snprintf(text, sizeof text, "restore: %s", message);
    log_err("%s", text);
    console_error(&i->console, text);
    console_notice(
        &i->console, NOTICE_RESTORE,
        "no cluster runs before the backup is restored: correct keelson.yaml and start again");
}

static void backup_opened(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    int fd = rc == 0 && result ? imsg_take_fd(result) : -1;
    if (fd < 0) {
        restored(i, rc < 0 ? rc : -E_INTERNAL, message);
        return;
    }
    console_line(&i->console, "Keelson: restoring %s", i->restore_file);
    i->restoring = (struct restore){
        .sup = &i->sup, .data = INIT_STATE_DIR, .fd = fd, .done = restored, .ctx = i};
    restore_run(&i->restoring);
}

void init_restore_start(struct init *i)
{
    struct err err = {0};
    int fd, rc = 0;
    if (i->host.phase != HOST_READY)
        return; /* init_host.c comes back */
    if (i->restore_file[0] && !(i->met & NEED_SPACE))
        return; /* grown() comes back */
    if (i->restore_file[0] && (rc = file_open_dir(FILE_HERE, INIT_STATE_DIR, &fd, &err)) == 0) {
        rc = restore_wanted(fd, false, &err);
        close(fd);
    }
    if (rc > 0)
        init_step(i, (struct setup_step){
                         .argv = {"open-esp", i->restore_file}, .fd = -1, .done = backup_opened});
    else
        restored(i, rc, err.text);
}
