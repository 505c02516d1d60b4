/*
 * The launcher: what stands in for a pod's shim when `keelson oci` makes a process. It is the
 * shim's small program, run from sealed memory under another name, so that no container ever sees
 * the real binary in /proc (CVE-2019-5736). It joins namespaces, clones the process as a child of
 * its own parent, says the pid and ends.
 *
 * Its one argument is the number of a descriptor of fields: the plan, and the numbers of the other
 * descriptors that it has inherited.
 */
#ifndef DRIVERS_LAUNCH_LAUNCHER_H
#define DRIVERS_LAUNCH_LAUNCHER_H

#define LAUNCHER_NAME "keelson-launch"

enum launcher_field {
    LAUNCHER_PLAN = 1,
    LAUNCHER_NAMESPACES,   /* those to make: enum process_namespace */
    LAUNCHER_TIME_OFFSETS, /* text */
    /* Descriptors from here on; most are those of struct launch. */
    LAUNCHER_REPORT,
    LAUNCHER_PID_PIPE,    /* gets the pid, an int */
    LAUNCHER_JOIN,        /* a namespace; joined in this order */
    LAUNCHER_JOIN_CGROUP, /* a cgroup namespace, which would hide the group to be cloned into */
    LAUNCHER_JOIN_PIDFD,
    LAUNCHER_CGROUP,
    LAUNCHER_ROOT,
    LAUNCHER_MOUNT,
    LAUNCHER_GATE,
    LAUNCHER_GATE_REPORT,
};

void launcher_main(int fields_fd) __attribute__((noreturn));

#endif
