/* The parent side of a container launch: runs the launcher and serves the new process's requests
 * until it is ready. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "drivers/file/replace.h"
#include "drivers/launch/hook.h"
#include "drivers/launch/report.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/codec/json.h"
#include "lib/port/file.h"

void spawning_init(struct spawning *w, struct standalone *c, const struct container_spec *s,
                   struct standalone_process *process)
{
    *w = (struct spawning){.c = c,
                           .s = s,
                           .process = process,
                           .p = {.flags = PLAN_STANDALONE | PLAN_OWN_GROUPS, .users_fd = -1}};
    buf_init(&w->p.plan, PREPARE_PLAN_BYTES);
    buf_init(&w->fields, 2 * PREPARE_PLAN_BYTES);
    process->terminal = -1;
}

void spawning_give(struct spawning *w, enum launcher_field field, int fd)
{
    w->fields.failed |= fd < 0; /* the process must not go without what it was to get */
    field_put_u64(&w->fields, (uint8_t)field, (uint64_t)fd);
}

static void each_given(const struct spawning *w, int (*act)(int fd))
{
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    while (field_next(buf_str(&w->fields), &at, &tag, &bytes) > 0)
        if (tag >= LAUNCHER_REPORT)
            act((int)field_u64(bytes));
}

void spawning_done(struct spawning *w)
{
    each_given(w, close);
    buf_done(&w->fields);
    buf_done(&w->p.plan);
}

static const char *state_of(const struct standalone *c)
{
    return hook_state(c->a, c->state, standalone_status_name(c->status), c->pid);
}

int standalone_hooks(struct standalone *c, const struct container_spec *s,
                     enum container_stage stage, struct err *err)
{
    for (const struct container_hook *h = s->hooks; h < s->hooks + s->hook_count; h++) {
        if (h->stage != stage)
            continue;
        const char *state = state_of(c);
        int rc = state ? hook_run(h, c->bundle, str_of(state), err)
                       : err_set(err, E_NOMEM, "out of memory");
        if (rc < 0 && stage < CONTAINER_POSTSTART)
            return rc;
        if (rc < 0)
            c->warn(c->warn_ctx, err->text);
    }
    return 0;
}

/* ---- descriptors for others ---- */

/* By way of a descriptor: a socket's name has room for 107 bytes only. Takes fd. */
static int hand_over(const char *what, const char *path, struct str bytes, int fd, struct err *err)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    int sock = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0),
        place = open(path, O_PATH | O_CLOEXEC), rc = 0;
    path_of_fd(place, at.sun_path);
    if (place < 0 || connect(sock, (struct sockaddr *)&at, sizeof at) < 0 ||
        launch_report_send_bytes(sock, bytes, fd) < 0)
        rc = err_set_errno(err, "%s %s", what, path);
    close(sock);
    close(place);
    close(fd);
    return rc;
}

static int hand_over_process(const struct spawning *w, struct err *err)
{
    int fd;
    if (process_pidfd(w->process->pid, &fd) < 0)
        return err_set_errno(err, "--pidfd-socket");
    return hand_over("--pidfd-socket", w->process->pidfd_socket,
                     str_of(w->p.flags & PLAN_EXEC ? "setns" : "standard"), fd, err);
}

static int hand_over_listener(struct spawning *w, int fd, struct err *err)
{
    struct buf text CLEANUP_BUF;
    const char *state = state_of(w->c);
    buf_init(&text, PREPARE_PLAN_BYTES);
    buf_printf(&text,
               "{\"ociVersion\":\"" CONTAINER_OCI_VERSION
               "\",\"fds\":[\"seccompFd\"],\"pid\":%d,\"state\":%s,\"metadata\":",
               w->process->pid, state ? state : "");
    json_write_string(&text, str_of(w->s->seccomp->listener_metadata));
    buf_putc(&text, '}');
    if (!state || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return hand_over("linux.seccomp.listenerPath", w->s->seccomp->listener_path, buf_str(&text), fd,
                     err);
}

/* ---- the launch ---- */

static int inherit(int fd)
{
    return fcntl(fd, F_SETFD, 0);
}

static int run_launcher(struct spawning *w, pid_t *ret_pid, struct err *err)
{
    char name[] = LAUNCHER_NAME, number[16], *const args[] = {name, number, NULL};
    int program, fields, rc = prepare_program(&program, err);
    if (rc < 0)
        return rc;
    field_put_u64(&w->p.plan, PLAN_FLAGS, w->p.flags);
    field_put_u64(&w->p.plan, PLAN_KEPT_FDS, w->process->kept_fds);
    field_put(&w->fields, LAUNCHER_PLAN, buf_str(&w->p.plan));
    if (w->p.plan.failed || w->fields.failed)
        return err_set(err, E_TOO_LARGE,
                       "the launch plan is too large, or there are too many open files");
    if (process_sealed_memory("plan", w->fields.data, buf_len(&w->fields), false, &fields) < 0)
        return err_set_errno(err, "launch plan");
    snprintf(number, sizeof number, "%d", fields);
    inherit(fields);
    each_given(w, inherit);
    if (process_spawn_fd(program, args, ret_pid) < 0)
        rc = err_set_errno(err, "run the launcher from memory (see the sysctl vm.memfd_noexec)");
    close(program);
    close(fields);
    return rc;
}

static int died(const struct spawning *w, struct err *err)
{
    if (cgroup_read(w->c->cgroup_dir, "memory.events", "oom_kill") > 0)
        return err_set(err, E_NOMEM, "container init was OOM-killed (memory limit too low?)");
    return err_set(err, E_CLOSED, "the process exited before it was ready%s",
                   w->s->seccomp ? " (its seccomp profile must allow read, write and execve)" : "");
}

static int after_mounts(struct spawning *w, int sock, struct err *err)
{
    w->c->status = STANDALONE_CREATED; /* for hooks: "after step 2" of the lifecycle */
    int rc = standalone_hooks(w->c, w->s, CONTAINER_PRESTART, err);
    if (rc == 0)
        rc = standalone_hooks(w->c, w->s, CONTAINER_CREATE_RUNTIME, err);
    return rc == 0 && send(sock, &w->c->pid, sizeof w->c->pid, MSG_NOSIGNAL) < 0 ? died(w, err)
                                                                                 : rc;
}

static int serve(struct spawning *w, int sock, struct err *err)
{
    struct standalone_process *p = w->process;
    int rc = 0;
    while (rc == 0) {
        struct launch_report r;
        launch_report_receive(sock, &r);
        if (r.kind == (w->p.flags & PLAN_GATED ? REPORT_READY : REPORT_CLOSED) && p->pid)
            break;
        if (r.err.code)
            rc = err_set(err, r.err.code, "%s", r.err.text);
        else if (r.kind == REPORT_TERMINAL && p->console_socket)
            rc = hand_over("--console-socket", p->console_socket, STR("/dev/ptmx"), r.fd, err);
        else if (r.kind == REPORT_TERMINAL)
            p->terminal = r.fd;
        else if (r.kind == REPORT_LISTENER && w->s->seccomp)
            rc = hand_over_listener(w, r.fd, err);
        else if (r.kind == REPORT_MOUNTED && w->p.flags & PLAN_TELL_MOUNTED)
            rc = after_mounts(w, sock, err);
        else
            rc = died(w, err);
    }
    return rc;
}

int spawning_run(struct spawning *w, struct err *err)
{
    struct standalone_process *p = w->process;
    char text[16];
    pid_t launcher = 0;
    int report[2], pids[2], rc = standalone_expect(p, err);
    if (rc < 0)
        return rc;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, report) < 0 ||
        pipe2(pids, O_CLOEXEC) < 0)
        return err_set_errno(err, "report socket");
    spawning_give(w, LAUNCHER_REPORT, report[1]);
    spawning_give(w, LAUNCHER_PID_PIPE, pids[1]);
    if ((rc = run_launcher(w, &launcher, err)) < 0)
        return rc;
    each_given(w, close);
    buf_clear(&w->fields);
    if (read(pids[0], &p->pid, sizeof p->pid) > 0 && !(w->p.flags & PLAN_EXEC))
        rc = standalone_record_pid(w->c, p->pid, err);
    if (rc == 0)
        rc = serve(w, report[0], err);
    subprocess_reap(launcher);
    snprintf(text, sizeof text, "%d", p->pid);
    if (rc == 0 && p->pidfd_socket)
        rc = hand_over_process(w, err);
    if (rc == 0 && p->pid_file)
        rc = file_write_unsynced(FILE_HERE, p->pid_file, str_of(text), 0644, err);
    if (rc < 0 && p->pid > 0)
        subprocess_kill(p->pid);
    return rc < 0 ? err_wrap(err, rc, "unable to start container process") : 0;
}
