/* See recovery.h. */
#include "cmd/main/control/recovery.h"

#include "lib/base/log.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/crypto.h"
#include "lib/port/disk_dir.h"
#include "controlplane/store/survivor.h"

enum { ANSWER_MS = 300 };

static void stop(void *ctx)
{
    struct recovery *r = ctx;
    role_exit_restart(r->env, "quorum recovery was requested");
}

void recovery_init(struct recovery *r, struct role_env *env)
{
    *r = (struct recovery){.env = env};
    loop_timer_init(&r->stop, stop, r);
}

int recovery_want(void *recovery)
{
    struct recovery *r = recovery;
    r->wanted = true;
    loop_timer_set(r->env->loop, &r->stop, ANSWER_MS);
    return 0;
}

static int choose(int dir, struct err *err)
{
    struct disk disk;
    uint64_t seed;
    int rc = disk_dir_open(dir, &disk);
    if (rc < 0)
        return err_set(err, -rc, "store directory: %s", err_text(rc));
    crypto_random(&seed, sizeof seed);
    rc = survivor_choose(&disk, seed, err);
    disk.ops->done(disk.ctx);
    return rc;
}

void recovery_done(struct recovery *r, int dir)
{
    struct err err = {0};
    loop_timer_cancel(r->env->loop, &r->stop);
    if (r->wanted && choose(dir, &err) < 0)
        log_err("quorum recovery failed: %s", err.text);
    else if (r->wanted)
        log_warn("quorum recovery: this replica continues as the only member; wipe the disks of the others before "
                 "they rejoin");
}
