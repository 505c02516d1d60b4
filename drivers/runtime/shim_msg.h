/*
 * Messages between the runtime and a pod's shim over a SOCK_SEQPACKET socket: u8 version, u8 type,
 * u16 queued, u32 id, then fields as in plan.h. Requests carry an id that the reply repeats; events
 * have id 0. Descriptors travel along; received ones are close-on-exec.
 *
 * If there are more descriptors than the kernel passes in one message, `queued` is their number,
 * and the message carries only a socket in which they wait in batches. Otherwise it is 0.
 */
#ifndef DRIVERS_RUNTIME_SHIM_MSG_H
#define DRIVERS_RUNTIME_SHIM_MSG_H

#include "drivers/launch/plan.h"

enum { SHIM_MSG_BYTES = 32 * 1024, SHIM_MSG_FDS_MAX = 16384 };
enum { SHIM_MSG_BATCH_FDS = 253 }; /* the kernel's SCM_MAX_FD */
/* Descriptors the shim is started with. */
enum { SHIM_FD_LISTEN = 3, SHIM_FD_FIRST_FREE = 4 };

enum shim_type {
    SHIM_HELLO = 1, /* hostname, sysctls ("-name=value": where the kernel has it) -> reply */
    SHIM_STATE,     /* -> one SHIM_STATE_ONE a container, then reply */
    SHIM_START,     /* id; fds: plan, container directory, log directory, cgroup (or none), mounts */
    SHIM_EXEC,      /* id, session; fds: plan, cgroup (or none) -> reply with fds in/out/error */
    SHIM_KILL,      /* id or session, signal */
    SHIM_ATTACH,    /* id, session; fds: the log, at the offset to replay from (or none) -> reply with fds */
    SHIM_ROTATE,    /* id */
    SHIM_FORGET,    /* id: an exited container */
    SHIM_REPLY,
    SHIM_STATE_ONE,
    SHIM_EXITED,      /* event: id, code, signal, started, finished */
    SHIM_EXEC_EXITED, /* event: session, code, signal, started, finished. Of an attach, code 0: no output is lost */
    SHIM_RELEASE,     /* session: an exec's output is discarded from now on */
};

enum shim_field {
    SHIM_F_ID = 1, SHIM_F_SESSION, SHIM_F_SIGNAL, SHIM_F_RC, SHIM_F_TEXT, SHIM_F_CODE, SHIM_F_STARTED,
    SHIM_F_FINISHED, SHIM_F_RUNNING, SHIM_F_HOSTNAME, SHIM_F_SYSCTL, SHIM_F_LOG_NAME, SHIM_F_HAS_CGROUP,
    SHIM_F_STREAMS, /* bits: 1 in, 2 out, 4 error; tty: 8 (in and out are one terminal) */
    SHIM_F_LOG_LIMIT,
    SHIM_F_TARGET, /* start: id of the container whose PID namespace is joined */
    SHIM_F_OWN_USERS, /* hello: the pod has a user namespace */
    SHIM_F_OUTLIVES_SESSION, /* exec: without it, SHIM_RELEASE or the runtime's end kills its process group */
    SHIM_F_NO_STDIN, SHIM_F_NO_EARLY_OUTPUT, /* attach */
    /* Reply with fds. A shim of an earlier release lacks it, knows no SHIM_RELEASE and reports no end of an attach. */
    SHIM_F_TRACKS_SESSIONS,
};

enum { SHIM_ONE_TERMINAL = 8, SHIM_STDIN_IS_TERMINAL = 16 }; /* in SHIM_F_STREAMS */

struct shim_msg { /* points into itself: not to be copied */
    uint8_t type;
    uint32_t id;
    struct str fields;
    int *fds; /* batch, or allocated */
    unsigned fd_count;
    int batch[SHIM_MSG_BATCH_FDS];
};

/* Starts a message in an empty buffer. */
void shim_msg_begin(struct buf *out, uint8_t type, uint32_t id);
/* -E_AGAIN, -E_CLOSED, -E_TOO_LARGE. fds are not taken over. */
int shim_msg_send(int sock, const struct buf *m, const int *fds, unsigned fd_count) MUST_CHECK;
/* The fields point into buffer (SHIM_MSG_BYTES). After a success, shim_msg_close_fds is due. */
int shim_msg_recv(int sock, void *buffer, struct shim_msg *ret_m) MUST_CHECK;
void shim_msg_close_fds(struct shim_msg *m); /* those not set to -1 */

#endif
