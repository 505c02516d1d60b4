/*
 * The shim: one small process a pod. It holds the pod's network, IPC and UTS namespaces, is process
 * 1 of the pod's PID namespace (so the kernel ends the containers with it), parent of their
 * processes, pump of their output into log files, and keeper of their exit codes. It listens on
 * descriptor 3 and talks to nobody but the runtime, which may come and go. After SIGTERM,
 * which it does not pass on, it exits as soon as no container runs.
 */
#ifndef DRIVERS_SHIM_SHIM_H
#define DRIVERS_SHIM_SHIM_H

#include <poll.h>

#include "lib/base/list.h"
#include "drivers/runtime/shim_msg.h"
#include "drivers/shim/log.h"
#include "drivers/shim/monitor.h"

enum { SHIM_ID_BYTES = 80, SHIM_DRAIN_READS = 64, SHIM_EARLY_BYTES = 256 * 1024 };

enum proc_state { PROC_STARTING, PROC_RUNNING, PROC_EXITED };

struct attachment {
    struct list link;
    uint64_t session;
    int out[2]; /* -1: ended */
    struct buf pending[2];
    unsigned slots[2];
};

/* Transitions: STARTING -> RUNNING (report closed) | freed (failed, reaped); RUNNING -> EXITED. An
 * exited container stays until it is forgotten, an exited exec until its output has ended. */
struct proc {
    struct list link;
    enum proc_state state;
    bool is_exec, stdin_once, failed, forgotten;
    bool monitored; /* pid is a monitor (monitor.h) */
    bool signalled; /* at the runtime's request */
    char id[SHIM_ID_BYTES]; /* of the container */
    uint64_t session;       /* of an exec */
    int pid, pidfd;
    int report;       /* -1 once the outcome is known */
    uint32_t request; /* whom to answer then */
    int dir_fd;       /* where "exit" is written; containers only */
    int in, terminal; /* our ends */
    int out[2];       /* stdout, stderr */
    struct log log;
    struct log_stream streams[2];
    unsigned report_slot, slots[2];
    bool outlives_session, released; /* of an exec */
    size_t discarded_bytes;
    char *user; /* from REPORT_USER, or NULL */
    struct list attachments;
    struct buf early[2]; /* stdin_once: written before somebody attached, who is to see it as well */
    bool attached;
    int code, signal;
    int64_t started_ns, finished_ns;
};

struct shim {
    int listen_fd, conn, signals, own_pid_ns;
    bool terminating; /* SIGTERM was received */
    struct list procs;
    struct monitor_pod external;
    struct buf out, scratch;
    char *io; /* SHIM_MSG_BYTES, for messages and output */
    struct pollfd *polled;
    unsigned polled_count, polled_capacity;
};

/* ---- proc.c ---- */
struct proc *proc_new(struct shim *s);
void proc_free(struct proc *p);
struct proc *proc_find(struct shim *s, struct str id);
struct proc *proc_find_session(struct shim *s, uint64_t session);
/* fds are taken over. Answers later, by the report. */
int proc_start(struct shim *s, struct shim_msg *m, struct err *err) MUST_CHECK;
int proc_exec(struct shim *s, struct shim_msg *m, struct err *err) MUST_CHECK;
/* ---- pump.c ---- */
int *proc_output(struct proc *p, int stream); /* its pipe or terminal */
void proc_watch(struct shim *s, struct proc *p);
void proc_pump(struct shim *s, struct proc *p);  /* what can be read now */
void proc_drain(struct shim *s, struct proc *p); /* it has ended: what is left, to the last byte */
void proc_release(struct proc *p);               /* nobody reads this exec's output any more */
/* ---- attach.c ---- */
int proc_attach(struct shim *s, struct proc *p, const struct shim_msg *m) MUST_CHECK; /* replies unless it fails */
void attachments_write(struct proc *p, int stream, struct str bytes); /* only queues */
bool attachments_are_behind(struct proc *p, int stream);
void attachments_flush(struct shim *s, struct proc *p); /* also reports and frees those that have ended */
void attachments_free(struct proc *p);
/* ---- shim.c ---- */
/* fds: stdin, stdout, stderr, or -1; they stay open. flags: further bits of SHIM_F_STREAMS. */
void shim_reply_streams(struct shim *s, uint32_t id, const int fds[3], unsigned flags);
void shim_report_detached(struct shim *s, uint64_t session, bool complete);
/* Polls fd in this turn, and returns its slot. Slot 0, for -1 or without memory, never has events. */
unsigned shim_watch(struct shim *s, int fd, short events);
short shim_events(const struct shim *s, unsigned slot);

void shim_close(int *fd); /* and sets it to -1, which it accepts */
int64_t shim_now_ns(void);

#endif
