/*
 * Entering a container's namespaces: its init process creates them, exec joins them. See launch.h.
 */
#include <stdlib.h>
#include <unistd.h>

#include "drivers/launch/hook.h"
#include "drivers/launch/launch.h"
#include "drivers/launch/report.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"

int launch_hooks(const struct launch *l, enum container_stage stage, struct err *err)
{
    const struct plan *p = l->plan;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < p->hook_count; i++)
        if (p->hooks[i].stage == stage) {
            const char *state = hook_state(l->a, p->state, "created", l->outer_pid);
            rc = state ? hook_run(&p->hooks[i], ".", str_of(state), err)
                       : err_set(err, E_NOMEM, "out of memory");
        }
    return rc;
}

static int become_root(const struct plan *p, struct err *err)
{
    if (p->flags & PLAN_USERS && (caps_ids(0, 0) < 0 || process_set_dumpable(false) < 0))
        return err_set_errno(
            err, "become user 0 and group 0 of the user namespace, which must map them");
    return 0;
}

static int join(struct launch *l, struct err *err)
{
    const struct plan *p = l->plan;
    unsigned namespaces =
        p->flags & PLAN_STANDALONE ? p->join : PROCESS_NEW_MOUNT | PROCESS_NEW_CGROUP;
    if (p->flags & PLAN_POD_USERS)
        namespaces |= PROCESS_NEW_USER;
    if ((namespaces && process_enter(l->join_pidfd, namespaces) < 0) ||
        (l->root_fd >= 0 && (fchdir(l->root_fd) < 0 || chroot(".") < 0)))
        return err_set_errno(err, "join the container");
    return become_root(p, err);
}

/* The shim, and so the PID namespaces that it makes, stay the machine's. */
static int enter_pod_users(struct launch *l, struct err *err)
{
    int users, rc = launch_procs(l, err);
    if (rc == 0 &&
        (process_namespace_owner(0, "ipc", &users) < 0 ||
         process_enter(users, PROCESS_NEW_USER) < 0 || process_unshare(PROCESS_NEW_MOUNT) < 0))
        rc = err_set_errno(err, "enter the pod's user namespace");
    return rc;
}

/* The pid under which hooks find this process in the machine's /proc. */
static int find_outer_pid(struct launch *l, struct err *err)
{
    char text[16] = "";
    if (l->plan->flags & PLAN_TELL_MOUNTED)
        return launch_report_send(l->report, REPORT_MOUNTED, -1) < 0 ||
                       read(l->report, &l->outer_pid, sizeof(int)) != sizeof(int)
                   ? err_set(err, E_CLOSED, "the runtime has exited")
                   : 0;
    if (l->plan->hook_count && readlink("/proc/self", text, sizeof text - 1) < 0)
        return err_set_errno(err, "/proc/self");
    l->outer_pid = atoi(text);
    return 0;
}

static int make_container(struct launch *l, struct err *err)
{
    const struct plan *p = l->plan;
    int rc = p->flags & PLAN_POD_USERS ? enter_pod_users(l, err) : 0;
    if (rc == 0 && p->flags & PLAN_NEW_CGROUP && process_unshare(PROCESS_NEW_CGROUP) < 0)
        rc = err_set_errno(err, "cgroup namespace");
    if (rc == 0) /* still as the machine's user, who can reach its place */
        rc = launch_root_attach(l, err);
    if (rc == 0)
        rc = become_root(p, err);
    if (rc == 0)
        rc = launch_namespace_settings(p, err);
    if (rc == 0 && !(p->flags & PLAN_STANDALONE))
        rc = launch_find_image_user(l, err);
    if (rc == 0)
        rc = launch_root_fill(l, err);
    if (rc == 0)
        rc = find_outer_pid(l, err);
    if (rc == 0)
        rc = launch_hooks(l, CONTAINER_CREATE_CONTAINER, err);
    return rc == 0 ? launch_root_enter(l, err) : rc;
}

int launch_enter(struct launch *l, struct err *err)
{
    return l->plan->flags & PLAN_EXEC ? join(l, err) : make_container(l, err);
}
