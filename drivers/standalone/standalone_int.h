/* Internal interfaces of the implementation of lib/port/standalone.h. */
#ifndef DRIVERS_STANDALONE_STANDALONE_INT_H
#define DRIVERS_STANDALONE_STANDALONE_INT_H

#include <sys/types.h>

#include "drivers/launch/launcher.h"
#include "drivers/prepare/prepare.h"
#include "lib/port/standalone.h"

/* ---- state.c ---- */
/* Makes and locks the container's directory. */
int standalone_claim(struct standalone *c, struct err *err) MUST_CHECK;
int standalone_record(struct standalone *c, struct str config, struct err *err) MUST_CHECK;
int standalone_record_pid(struct standalone *c, int pid, struct err *err) MUST_CHECK;
int standalone_read_fd(struct arena *a, int fd, struct str *ret_text, struct err *err) MUST_CHECK;

/* ---- cgroup.c ---- */
int standalone_cgroup_make(struct standalone *c, const char *path,
                           const struct standalone_options *o, struct err *err) MUST_CHECK;
/* The group that an exec is born in; -1 for none. */
int standalone_cgroup_of_exec(struct standalone *c, const char *sub, int *ret_fd,
                              struct err *err) MUST_CHECK;
int standalone_cgroup_of_pid(struct arena *a, pid_t pid, const char **ret_path,
                             struct err *err) MUST_CHECK;
int standalone_cgroup_put(int dir, const char *file, struct str value) MUST_CHECK;
/* Ends its processes, and removes it when it was made for the container. */
int standalone_cgroup_end(struct standalone *c, struct err *err) MUST_CHECK;

/* ---- host_tools.c ---- */
/* A transient scope of systemd, which a waiting process keeps from being collected. */
struct scope {
    pid_t holder; /* 0: none */
    int line, dir;
    const char *path; /* of a cgroup for the container, within the scope's */
};
/* name: "slice:prefix:name", or "". */
int standalone_scope_hold(struct standalone *c, const char *name, struct scope *scope,
                          struct err *err) MUST_CHECK;
void standalone_scope_release(struct scope *scope);

/* ---- spawn.c ---- */
struct spawning {
    struct standalone *c;
    const struct container_spec *s;
    struct standalone_process *process;
    struct preparation p;
    struct buf fields; /* for the launcher */
};
void spawning_done(struct spawning *w); /* closes the descriptors that were given */
void spawning_init(struct spawning *w, struct standalone *c, const struct container_spec *s,
                   struct standalone_process *process);
void spawning_give(struct spawning *w, enum launcher_field field, int fd); /* takes fd */
/* Returns when the process waits at its gate, or has executed its program. After a failure it is
 * dead. */
int spawning_run(struct spawning *w, struct err *err) MUST_CHECK;
/* Failures of poststart and poststop hooks are warnings. */
int standalone_hooks(struct standalone *c, const struct container_spec *s,
                     enum container_stage stage, struct err *err);

/* ---- namespaces.c ---- */
/* Those of the specification, with names and sysctls; those of the running container. */
int spawning_namespaces(struct spawning *w, struct err *err) MUST_CHECK;
int spawning_join(struct spawning *w, struct err *err) MUST_CHECK;

/* ---- notify.c ---- */
int standalone_notify_dir(struct standalone *c, int *ret_fd, struct err *err) MUST_CHECK;
/* Nothing without a supervisor, or for a container that was created without one. */
int standalone_notify_listen(struct standalone *c, struct err *err) MUST_CHECK;
/* Reads one message. True: it said READY=1, which was passed on with that pid. */
bool standalone_notify_pass(struct standalone *c, pid_t main_pid);

/* ---- foreground.c ---- */
/* Before the process is made, so that no signal and no orphan is missed. */
int standalone_expect(const struct standalone_process *p, struct err *err) MUST_CHECK;

#endif
