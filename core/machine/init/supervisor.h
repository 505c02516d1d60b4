/*
 * The supervisor: starts roles, brings back those that die, links them, hands them their sockets,
 * reaps everybody, stops in order. Used by PID 1 and by `keelson run` on an ordinary host.
 *
 *            start                READY               exit
 *   HELD ----------> STARTING ----------> RUNNING ------------> WAITING
 *    ^                  |  exit              ^                     | back-off is over
 *    |                  v                    |                     v
 *    |               WAITING                 +------------------ STARTING
 *   (start: its needs are met; not wanted: ABSENT)   stop: any -> STOPPING -> STOPPED
 *
 * A role with `asked_by` is ABSENT until it is demanded, and again once it has ended undemanded.
 * One with `activated_by` is demanded by a connection, until it exits with status 0.
 * The table `life` in supervisor.c has every transition.
 *
 * Back-off: 50 ms after the first death, doubling to 10 s, back to 50 ms once a role has lived 10 s.
 *
 * Exit status 0 is a planned restart (link/role_exit.h). It has the same back-off, but is no failure:
 * it changes neither `restarts` nor `last_error`. After PLANNED_RESTARTS_MAX of them, each further one
 * is a failure, until a process has lived PLANNED_RESET_MS.
 *
 * A role whose loop is stuck is killed, which is a failure (supervisor_liveness.c).
 *
 * Allocates nothing after supervisor_init; never parses what came from a network; never blocks.
 * Everything it says to roles goes through non-blocking sockets: a role that does not read is
 * killed and started again.
 */
#ifndef INIT_SUPERVISOR_H
#define INIT_SUPERVISOR_H

#include <sys/types.h>

#include "machine/init/supervisor_addresses.h"
#include "machine/init/supervisor_cluster.h"
#include "machine/init/supervisor_configuration.h"
#include "machine/init/supervisor_firewall.h"
#include "machine/init/supervisor_state.h"
#include "lib/ipc/operation.h"
#include "lib/ipc/role.h"
#include "lib/ipc/start_msg.h"
#include "lib/loop/liveness.h"
#include "lib/loop/loop.h"
#include "lib/port/boot.h"
#include "lib/port/machine_report.h"

enum role_state { ROLE_ABSENT, ROLE_HELD, ROLE_STARTING, ROLE_RUNNING, ROLE_WAITING, ROLE_STOPPING, ROLE_STOPPED };

enum { PLANNED_RESTARTS_MAX = 10, PLANNED_RESET_MS = 5 * 60 * 1000 };

struct supervisor;

struct supervised {
    struct supervisor *owner;
    enum role_id id;
    enum role_state state;
    bool demanded; /* by the role that is its `asked_by` */
    bool released; /* told to stop when that demand ended; it may be demanded again before it exits */
    bool outdated; /* told to stop, to start again with another configuration */
    bool killed;   /* while the node stops */
    bool planned;  /* it is WAITING after an exit that was no failure */
    pid_t pid; /* 0: no process */
    int wait_status; /* of its last process */
    int control_fd;
    struct loop_fd control;
    struct loop_fd activation; /* its `activated_by` socket, while it is absent */
    struct loop_timer timer; /* restart, or the kill when stopping takes too long */
    int64_t started_ms, delay_ms;
    uint64_t starts;
    uint64_t restarts; /* after failures */
    uint64_t planned_restarts; /* since a process last lived PLANNED_RESET_MS */
    int dir_fd;
    char status[160]; /* what it said last, or how it ended; "" when all is well */
    bool status_is_own; /* its current process said that */
    char last_error[192]; /* of the last process that failed, or "" */
    int64_t last_error_s;
    char pools[REPORT_POOLS_BYTES]; /* the notes (wire/pool_notes.h) of the process pools_pid */
    pid_t pools_pid;
    bool pinged; /* and has not responded */
    struct liveness liveness;
    const char *stuck;      /* why its process was killed, or NULL */
    bool was_stuck;         /* in its last failure */
    pid_t report_requester; /* its process, if that waits for the next report; or 0 */
    bool report_changed;    /* since its last one */
};

/* A one-shot child of the role setup. */
enum { SETUP_MOST = 16 + OPERATIONS_RUNNING_MAX };
struct setup_step {
    enum boot_step id;            /* its rule says what happens if it hangs or crashes */
    struct boot_arguments arguments;
    int fd;                       /* handed over (closed here) or -1 */
    int secret_fd;                /* handed over with fd (stays the caller's); 0: none */
    bool with_key;                /* these two override the rule, for an operation */
    int64_t limit_ms;
    bool gives_way;               /* has the lowest CPU priority for its first 5 s */
    /* rc 0 or -E_*. result: its DONE message with fields and descriptors, or NULL. */
    void (*done)(void *ctx, int rc, const char *message, struct imsg_in *result);
    void (*exited)(void *ctx); /* optional: after done, when its process is gone */
    void *ctx;
};

struct supervisor_options {
    struct loop *loop;
    const struct role_start *start; /* copied */
    unsigned on;                    /* ROLE_ON_*: which roles are present at all */
    const char *tpm;                /* a path; NULL: /dev/tpmrm0, where there is one */
    int error_fd;                   /* of the roles; -1: this process's */
    bool cgroups;                   /* each role gets a cgroup below /sys/fs/cgroup/keelson */
    bool die_with_parent;
    void (*changed)(void *ctx); /* state or status of some role */
    /* Messages that are not the supervisor's own: CA, LEASE, CLOCK. Descriptors left are closed. */
    void (*message)(void *ctx, enum role_id from, struct imsg_in *m);
    /* An operation has succeeded, and its caller has the response: the supervisor's own part of it. */
    void (*operation_done)(void *ctx, enum machine_operation operation, struct imsg_in *result);
    /* The configuration has changed `start`. Returns more roles to restart. May be NULL. */
    uint32_t (*reconfigured)(void *ctx);
    /* The node cannot read its secrets or apply its firewall, and waits; "" once it can. May be NULL. */
    void (*waiting)(void *ctx, const char *problem);
    void (*restart)(void *ctx);            /* the whole node, to read keelson.yaml again */
    void (*signal)(void *ctx, int signal); /* SIGTERM, SIGINT, SIGHUP, SIGPWR */
    void (*tick)(void *ctx);               /* every LIVENESS_TICK_MS. May be NULL. */
    void (*stopped)(void *ctx);            /* after supervisor_stop: nobody is left */
    void *ctx;
};

struct supervisor {
    struct supervisor_options o;
    struct role_start start;
    struct supervised roles[ROLE__COUNT];
    int sockets[ROLE_SOCKET__COUNT];
    struct loop_fd signals;
    int signal_fd;
    uint64_t shutdown_ms; /* what the kubelet has asked for */
    struct loop_timer shutdown, liveness;
    unsigned met; /* enum role_need */
    struct supervisor_configuration configuration;
    struct supervisor_state state;
    struct supervisor_cluster cluster;
    struct supervisor_addresses addresses;
    struct supervisor_firewall firewall;
    bool stopping;
    int stop_stage;
    struct setup_child {
        struct supervisor *owner;
        struct setup_step step;
        pid_t pid;
        int control_fd;
        struct loop_fd control;
        struct loop_timer limit;
        bool in_use, reported, timed_out;
    } setups[SETUP_MOST];
    struct running_operation {
        struct supervisor *owner;
        enum machine_operation operation; /* OPERATION_NONE: free */
        enum role_id caller;
        pid_t caller_pid;
        uint32_t request_id;
        int input_fd;
        bool responded; /* its process is about to exit, or: */
        bool hung;      /* was killed, but can be stuck in the kernel for any time */
    } operations[OPERATIONS_RUNNING_MAX];
    struct supervisor_report { /* see port/machine_report.h */
        char clock_source[256];
        int64_t clock_offset_ns;
        uint64_t device_changes;
        bool removed;
        char network_problems[REPORT_PROBLEMS_BYTES];
        char health[320]; /* printable ASCII, from the process health_pid */
        pid_t health_pid;
    } report;
    char rescue_notice[RESCUE_NOTICE_BYTES];
    char rescue_code[16], rescue_fingerprint[72]; /* of the rescue page; "" until `rescue` has run */
    unsigned char in[LIMIT_IMSG_BYTES], out[LIMIT_IMSG_BYTES];
};

/* Blocks the signals it handles. */
int supervisor_init(struct supervisor *s, const struct supervisor_options *o, struct err *err) MUST_CHECK;
void supervisor_done(struct supervisor *s);

/* The data directory is there: makes the directories of the roles that are present. */
int supervisor_make_dirs(struct supervisor *s, int data_fd, struct err *err) MUST_CHECK;
/* A bound socket for the roles that want it; taken over, in the place of an earlier one. */
void supervisor_give_socket(struct supervisor *s, enum role_socket which, int fd);
/* Only now is it known what this machine is: roles that are held and not of it become absent; sockets
 * that nobody present wants are closed. */
void supervisor_limit(struct supervisor *s, unsigned on);
/* Starts each held role whose needs are among `met` (enum role_need); one that is not wanted becomes absent. */
void supervisor_start(struct supervisor *s, unsigned met);
/* Stops these roles (1 << role_id) and, once all have exited, starts those that are wanted now. That is no
 * failure: there is no back-off, and it is not counted in `restarts`. */
void supervisor_restart(struct supervisor *s, uint32_t roles);
/* Starts a role that has `activated_by` or `asked_by`, as a connection or that role would. */
void supervisor_activate(struct supervisor *s, enum role_id id);
/* Ends that demand, and tells the role to stop. */
void supervisor_release(struct supervisor *s, enum role_id id);
/* The machine's addresses changed: kept for roles yet to start, told to those that run. */
void supervisor_set_net(struct supervisor *s, const struct machine_net *net);
/* Sends once more, e.g. a descriptor for one role. Failure: the role is killed. */
void supervisor_send(struct supervisor *s, enum role_id id, const struct imsg_out *m);

/* A member of s->report has changed: tells `node` and `control`. */
void supervisor_report_changed(struct supervisor *s);

/* -E_BUSY when SETUP_MOST are under way. On failure done is not called; step->fd is closed. */
int supervisor_setup(struct supervisor *s, const struct setup_step *step) MUST_CHECK;

/* Ends all roles in order; `stopped` is called at the end. */
void supervisor_stop(struct supervisor *s);
/* The machine is going down: the same, after the kubelet has had its time for pods and volumes. Again: at once. */
void supervisor_shut_down(struct supervisor *s);

const char *role_state_text(enum role_state state);

#endif
