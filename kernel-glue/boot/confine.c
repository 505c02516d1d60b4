/*
 * See confine.h. The order matters: groups before the user, the user before capabilities are cut
 * (PR_SET_KEEPCAPS carries them over), and no_new_privs before Landlock and seccomp, which need it.
 */
#include "kernel-glue/boot/confine.h"

#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/boot/landlock.h"
#include "kernel-glue/boot/syscall_filter.h"

/* A root that cannot hand out users stays user 0, and only drops its capabilities. The supervisor
 * has found the same, and then runs no node. */
static int become(const struct confine *c, struct err *err)
{
    const bool changes_user = own_users_check(NULL) == 0;
    const uint32_t uid = own_users_translate(c->uid);
    if (c->capabilities && caps_keep() < 0)
        return err_set_errno(err, "keep capabilities");
    if (caps_has(CAP_SETPCAP) && caps_bound(c->capabilities) < 0)
        return err_set_errno(err, "reduce the capability bounding set");
    if (changes_user && caps_user(uid, uid, NULL, 0) < 0)
        return err_set_errno(err, "become user %u", uid);
    if (caps_set(c->capabilities, c->capabilities, 0) < 0)
        return err_set_errno(err, "drop capabilities");
    return 0;
}

/* As many as are wanted, or as many as are allowed: an ordinary host may have less to give. */
static void limit_files(uint64_t files)
{
    struct rlimit now, want = {files, files};
    if (setrlimit(RLIMIT_NOFILE, &want) == 0 || getrlimit(RLIMIT_NOFILE, &now) < 0)
        return;
    now.rlim_cur = now.rlim_max < files ? now.rlim_max : files;
    setrlimit(RLIMIT_NOFILE, &now);
}

void confine_set_limits(const char *name, uint64_t max_files)
{
    const struct rlimit none = {0, 0};
    prctl(PR_SET_NAME, name, 0, 0, 0);
    if (max_files)
        limit_files(max_files);
    setrlimit(RLIMIT_CORE, &none);
}

int confine_drop_privileges(const struct confine *c, struct err *err)
{
    int rc, parent_death_signal = 0;
    prctl(PR_GET_PDEATHSIG, &parent_death_signal, 0, 0, 0);
    if (geteuid() == 0 && (rc = become(c, err)) < 0)
        return rc;
    prctl(PR_SET_PDEATHSIG, parent_death_signal, 0, 0, 0); /* a change of user has cleared it */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
        return err_set_errno(err, "set no_new_privs");
    if (c->secret)
        prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
    return 0;
}

int confine_restrict(const struct confine *c, int dir_fd, struct err *err)
{
    int rc = landlock_apply(c->paths, dir_fd, err);
    return rc < 0 ? rc : syscall_filter_apply(c->syscalls, err);
}

int confine_apply(const struct confine *c, int dir_fd, struct err *err)
{
    int rc = confine_drop_privileges(c, err);
    return rc < 0 ? rc : confine_restrict(c, dir_fd, err);
}
