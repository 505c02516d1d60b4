/*
 * The child's side of a launch: from clone to exec. Runs in a fresh process; never returns. A pod's
 * shim and the launcher of `keelson oci` (launcher.h) both end in it.
 */
#ifndef DRIVERS_LAUNCH_LAUNCH_H
#define DRIVERS_LAUNCH_LAUNCH_H

#include "drivers/launch/plan.h"
#include "drivers/launch/users.h"

struct launch {
    struct plan *plan;
    struct arena *a;
    const int *mount_fds;
    unsigned mount_fd_count;
    int root_fd;     /* detached mount that becomes the root; when joining -1, or what to chroot to */
    int join_pidfd;  /* process whose PID namespace is joined (PLAN_EXEC: its others too); -1 otherwise */
    int in, out, error; /* -1: /dev/null; not used with a terminal */
    int report;      /* socket: see report.h; closed by a successful exec */
    int gate, gate_report; /* PLAN_GATED: a byte from the first begins the program; the second is `report` then */
    /* The launch's own. */
    int apparmor_fd, outer_pid;
    struct users_identity user;
};

void launch_child(struct launch *l) __attribute__((noreturn));
/* Before volumes cover the image's /etc: sets l->user if the image knows the user. */
int launch_find_image_user(struct launch *l, struct err *err) MUST_CHECK;
/* Sets l->user by the files below root_fd, unless the image knew the user. For the first process
 * of a pod's container, also reports it. */
int launch_find_user(struct launch *l, int root_fd, struct err *err) MUST_CHECK;

/* ---- enter.c ---- */
int launch_enter(struct launch *l, struct err *err) MUST_CHECK;
int launch_hooks(const struct launch *l, enum container_stage stage, struct err *err) MUST_CHECK;
/* ---- rootfs.c ---- */
/* Makes the plan's proc file systems now: that takes rights over the PID namespace. */
int launch_procs(struct launch *l, struct err *err) MUST_CHECK;
/* Puts the root in its place; fills it with mounts and devices; masks it and moves into it. */
int launch_root_attach(struct launch *l, struct err *err) MUST_CHECK;
int launch_root_fill(struct launch *l, struct err *err) MUST_CHECK;
int launch_root_enter(struct launch *l, struct err *err) MUST_CHECK;
/* ---- attach.c ---- */
/* mount_attach, for a target inside the container. */
int launch_attach(const struct plan *p, int mount_fd, int target_fd) MUST_CHECK;
/* ---- devices.c ---- */
int launch_devices(const struct launch *l, struct err *err) MUST_CHECK;
/* ---- copy_up.c ---- */
/* Copies what is in a directory into an empty one, following no link. -1 with errno. */
int launch_copy_up(int from_fd, int to_fd) MUST_CHECK;
/* ---- terminal.c ---- */
/* Opens a terminal of the container's devpts, passes it on, makes it the controlling one. */
int launch_terminal(struct launch *l, uint32_t uid, struct err *err) MUST_CHECK;
/* ---- settings.c ---- */
/* What takes rights on the machine, and so comes before a user namespace: room for the limits, priorities. */
int launch_privileged_settings(const struct plan *p, struct err *err) MUST_CHECK;
/* Names, sysctls and the loopback device of new namespaces. */
int launch_namespace_settings(const struct plan *p, struct err *err) MUST_CHECK;
/* Limits, scheduler, CPUs and personality: last, so that they do not hinder the launch. */
int launch_process_settings(const struct plan *p, struct err *err) MUST_CHECK;
/* "name=value"; with a "-" before it only where the kernel has it. */
int launch_sysctl(struct str line, struct err *err) MUST_CHECK;
/* Binds the process to CPUs, "0-3,7"; "" does nothing. */
int launch_cpus(const char *list, struct err *err) MUST_CHECK;

#endif
