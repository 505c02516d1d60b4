/*
 * Processes of a pod that has an external OCI runtime. For the pod's sandbox, each container and
 * each exec, the shim's child is a monitor: it calls the runtime with runc's command line, passes
 * signals on, and exits with the process's exit code. So logs, attach and exit records work as for
 * the built-in runtime.
 *
 * The runtime stays in the pod's PID namespace and below the container's cgroup, and so ends with
 * them. The bundle is a tmpfs in the monitor's mount namespace, which execs join.
 *
 * A runtime such as gVisor runs all containers inside the sandbox's process. A container is then
 * not the monitor's child, and runsc's `wait`, `exec --internal-pid-file` and `kill --pid` are
 * used.
 */
#ifndef DRIVERS_SHIM_MONITOR_H
#define DRIVERS_SHIM_MONITOR_H

#include <sys/types.h>

#include "drivers/launch/launch.h"

struct monitor_pod {
    struct arena memory;
    struct plan sandbox; /* args: the runtime and its global options; root_path: the bundle */
    const char *id;      /* of the sandbox; NULL: the pod has the built-in runtime */
};

/* In the shim's child, instead of launch_child. id: of the container, also for an exec. */
void monitor_main(const struct monitor_pod *pod, const char *id, struct launch *l)
    __attribute__((noreturn));
/* Has the monitor send any signal, also SIGKILL, to its process. -1 with errno. */
int monitor_signal(pid_t monitor, int signal) MUST_CHECK;

#endif
