/*
 * Standalone containers from OCI bundles, outside of pods (runtime-spec 1.2, runtime.md). There is
 * no monitor process: each command reloads the container's state from ROOT/ID/.
 *
 *   container.json  bundle, cgroup and the state that hooks read; written once
 *   config.json     as it was at the creation
 *   process         a link whose text is pid and start time of the first process
 *   gate, report    pipes to and from that process, while it waits for `start`
 *   notify/         mounted into the container, with the socket at which it says READY=1
 *
 *   creating -> created -> running <-> paused;  any -> stopped
 *
 * The status is not stored: creating is a lock on the directory, created is the gate, and the
 * others are asked of the kernel. For short-lived processes: descriptors stay open until they end.
 */
#ifndef PORT_STANDALONE_H
#define PORT_STANDALONE_H

#include "lib/base/buf.h"
#include "lib/port/container.h"

enum standalone_status {
    STANDALONE_CREATING,
    STANDALONE_CREATED,
    STANDALONE_RUNNING,
    STANDALONE_PAUSED,
    STANDALONE_STOPPED
};

struct standalone {
    /* The caller's, before any call. */
    struct arena *a;
    const char *root, *id;
    void (*warn)(void *ctx, const char *text);
    void *warn_ctx;
    const char *supervisor; /* NOTIFY_SOCKET, or NULL */

    enum standalone_status status;
    int pid; /* 0 when stopped */
    const char *bundle, *rootfs;
    const char *state;  /* JSON: ociVersion, id, bundle, annotations */
    const char *cgroup; /* below the root of cgroup2; "": it has none */
    int64_t created_us;
    uint32_t owner;

    /* The driver's. */
    bool own_cgroup, chrooted;
    int root_dir, dir, pidfd, cgroup_root, cgroup_dir;
    int notify; /* after standalone_start; -1: no READY=1 is awaited */
};

/* A process to be made, and then that process. */
struct standalone_process {
    const char *console_socket, *pidfd_socket, *pid_file; /* or NULL */
    unsigned kept_fds;          /* so many descriptors from 3 on are passed on */
    bool foreground, subreaper; /* standalone_foreground follows */
    const char *sub_cgroup;     /* of an exec, or NULL */

    int pid, terminal;
};

#define STANDALONE_NOTIFY "keelson:notify" /* as the source of a mount: that directory */

struct standalone_options {
    const char *bundle;
    struct str config;
    const struct container_pair *limits; /* files of the cgroup */
    size_t limit_count;
    bool no_pivot, keep_keyring, systemd;
    bool rootless; /* does without a cgroup where it may not make one, unless there are limits */
};

const char *standalone_status_name(enum standalone_status status);
/* Is the caller less than root of the machine? */
bool standalone_is_rootless(void);
/* The words that are understood, separated by spaces. */
void standalone_vocabulary(struct buf *mount_options, struct buf *capabilities);
bool standalone_knows_capability(const char *name);
/* A whole file, "-" for stdin, of at most 3 MiB. */
int standalone_read(struct arena *a, int at_fd, const char *path, struct str *ret_text,
                    struct err *err) MUST_CHECK;
/* The ids in root, sorted and NULL-terminated. */
int standalone_list(struct arena *a, const char *root, const char *const **ret_ids,
                    struct err *err) MUST_CHECK;

/* -E_NOT_FOUND. */
int standalone_open(struct standalone *c, struct err *err) MUST_CHECK;
void standalone_close(struct standalone *c);
/* -E_EXISTS. After any other failure nothing is left of the container. */
int standalone_create(struct standalone *c, const struct container_spec *s,
                      const struct standalone_options *o, struct standalone_process *p,
                      struct err *err) MUST_CHECK;
/* Returns when the program runs and the poststart hooks have ended. */
int standalone_start(struct standalone *c, const struct container_spec *s,
                     struct err *err) MUST_CHECK;
/* s: the container's, with the new process in place of its own. */
int standalone_exec(struct standalone *c, const struct container_spec *s,
                    struct standalone_process *p, struct err *err) MUST_CHECK;
/* Passes signals and the terminal's bytes on until the process ends; its exit code, or 128 +
 * signal. */
int standalone_foreground(struct standalone *c, struct standalone_process *p);
/* In place of that: returns when the supervisor knows the container as ready, or that has ended. */
void standalone_await_ready(struct standalone *c);
int standalone_signal(struct standalone *c, int signal, bool all, struct err *err) MUST_CHECK;
/* Kills what runs, removes what was made, runs the poststop hooks. After a failure it can be called
 * again. */
int standalone_delete(struct standalone *c, const struct container_spec *s,
                      struct err *err) MUST_CHECK;

/* ---- its cgroup: -E_UNSUPPORTED when it has none ---- */
int standalone_freeze(struct standalone *c, bool frozen, struct err *err) MUST_CHECK;
int standalone_limit(struct standalone *c, const struct container_pair *limits, size_t count,
                     struct err *err) MUST_CHECK;
/* Of the group and those below, one on each line. */
int standalone_pids(struct standalone *c, struct buf *out, struct err *err) MUST_CHECK;
/* A small file of the group, terminated; empty when there is none. */
struct str standalone_cgroup_file(const struct standalone *c, struct arena *a, const char *name);
/* Waits until the time is over, the group's memory.events changes, or (false) the container has
 * stopped. */
bool standalone_watch(struct standalone *c, int timeout_ms);
/* The output of ps(1) with these arguments; args[0] is "ps". */
int standalone_ps(struct arena *a, const char *const *args, struct str *ret_text,
                  struct err *err) MUST_CHECK;

#endif
