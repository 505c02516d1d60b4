/* See restore.h. Keys come first: see setup_restore.c. */
#include "machine/init/setup/restore.h"

#include <unistd.h>

#include "lib/base/log.h"
#include "lib/port/file.h"

int restore_wanted(int data_fd, bool must, struct err *err)
{
    bool store = file_exists(data_fd, "store/hard") && !file_exists(data_fd, "store/restoring");
    if (store && must)
        return err_set(err, E_EXISTS, "a store already exists; a backup can only be restored into an empty data directory");
    if (store)
        log_info("a store already exists: ignoring restore: in keelson.yaml");
    return !store;
}

static void finish(struct restore *r, int rc, const char *message)
{
    close(r->fd);
    r->done(r->ctx, rc, message);
}

/* The descriptor that a step closes is another one. */
static void run_step(struct restore *r, enum boot_step id,
                     void (*done)(void *ctx, int rc, const char *message, struct imsg_in *result))
{
    struct setup_step step = {.id = id,
                              .arguments.directory = r->data,
                              .fd = dup(r->fd),
                              .secret_fd = r->sup->sockets[ROLE_SOCKET_PASSPHRASE],
                              .done = done,
                              .ctx = r};
    int rc = step.fd < 0 ? -E_LIMIT : supervisor_setup(r->sup, &step);
    if (rc < 0)
        finish(r, rc, err_text(rc));
}

static void state_restored(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)result;
    finish(ctx, rc, message);
}

static void keys_restored(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)result;
    if (rc < 0)
        finish(ctx, rc, message);
    else
        run_step(ctx, STEP_RESTORE_STORE, state_restored);
}

void restore_run(struct restore *r)
{
    run_step(r, STEP_RESTORE_KEYS, keys_restored);
}
