/* Runs host tools: ps(1) to list processes, and systemd-run(1) to create a scope. The container
 * gets a cgroup within that delegated scope, where systemd changes no limits. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"

/* *ret_line is its stdin, stdout and stderr. */
static int begin(const char *const *args, pid_t *ret_pid, int *ret_line, struct err *err)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set_errno(err, "%s", args[0]);
    pid_t pid = fork();
    if (pid == 0) {
        for (int fd = 0; fd < 3; fd++)
            dup2(ends[1], fd);
        if (process_close_from(3, false) == 0)
            execvp(args[0], (char *const *)args);
        dprintf(2, "%s", strerror(errno));
        _exit(127);
    }
    close(ends[1]);
    if (pid < 0)
        return err_set_errno(err, "%s", args[0]);
    *ret_pid = pid;
    *ret_line = ends[0];
    return 0;
}

int standalone_ps(struct arena *a, const char *const *args, struct str *ret_text, struct err *err)
{
    pid_t pid = 0;
    int line = -1, status = 0, rc = begin(args, &pid, &line, err);
    if (rc < 0)
        return rc;
    rc = standalone_read_fd(a, line, ret_text, err);
    close(line);
    waitpid(pid, &status, 0);
    return rc == 0 && status ? err_set(err, E_IO, "ps: %s", ret_text->p) : rc;
}

static int ask_systemd(struct standalone *c, const char *name, struct scope *scope, struct err *err)
{
    bool user = standalone_is_rootless() && getenv("XDG_RUNTIME_DIR");
    struct str last = str_of(name[0] ? name : c->id), slice = STR(""), prefix = STR("keelson");
    char said[400];
    if (name[0] && (!str_split(&last, ':', &slice) || !str_split(&last, ':', &prefix) || !last.n))
        return err_set(
            err, E_INVALID,
            "linux.cgroupsPath \"%s\": with --systemd-cgroup it must be \"slice:prefix:name\"",
            name);
    if (!slice.n)
        slice = user ? STR("user.slice") : STR("system.slice");
    const char *const args[] = {
        "systemd-run",
        user ? "--user" : "--system",
        "--scope",
        "--quiet",
        "--collect",
        "--no-ask-password",
        "--property=Delegate=yes",
        "--property=TasksMax=infinity",
        arena_printf(c->a, "--description=Container %s", c->id),
        arena_printf(c->a, "--slice=" STR_FMT, STR_ARG(slice)),
        arena_printf(c->a, "--unit=" STR_FMT "-" STR_FMT ".scope", STR_ARG(prefix), STR_ARG(last)),
        "cat",
        NULL,
    };
    int rc = c->a->failed ? err_set(err, E_NOMEM, "out of memory")
                          : begin(args, &scope->holder, &scope->line, err);
    if (rc < 0)
        return rc;
    /* A NUL comes back when cat runs, and so when the scope is there. */
    send(scope->line, "", 1, MSG_NOSIGNAL);
    size_t have = 0;
    for (ssize_t n; (n = read(scope->line, said + have, sizeof said - have)) > 0;)
        if (!said[(have += (size_t)n) - 1])
            return 0;
    return err_set(err, E_UNAVAILABLE, "--systemd-cgroup: systemd-run: " STR_FMT,
                   STR_ARG(str_trim(str_make(said, have))));
}

int standalone_scope_hold(struct standalone *c, const char *name, struct scope *scope,
                          struct err *err)
{
    const char *path;
    int dir, rc = ask_systemd(c, name, scope, err);
    /* After a restart, systemd may not have collected the former scope of this name yet. */
    for (int pause_ms = 10; rc == -E_UNAVAILABLE && strstr(err->text, "already") && pause_ms < 2000;
         pause_ms *= 2) {
        standalone_scope_release(scope);
        poll(NULL, 0, pause_ms);
        rc = ask_systemd(c, name, scope, err);
    }
    if (rc < 0 || (rc = standalone_cgroup_of_pid(c->a, scope->holder, &path, err)) < 0 ||
        (rc = cgroup_root_open(&c->cgroup_root, err)) < 0)
        return rc;
    const char *holder = arena_printf(c->a, "%d", (int)scope->holder);
    scope->path = arena_printf(c->a, "%s/container", path);
    if (c->a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    /* A group with a process hands no controller on. */
    if (path_open_in(c->cgroup_root, path, O_PATH, 0, &dir) < 0 ||
        mkdirat(dir, "holder", 0755) < 0 ||
        standalone_cgroup_put(dir, "holder/cgroup.procs", str_of(holder)) < 0)
        return err_set_errno(err, "cgroup %s", path);
    scope->dir = dir;
    return 0;
}

void standalone_scope_release(struct scope *scope)
{
    if (!scope->holder)
        return;
    kill(scope->holder, SIGKILL);
    waitpid(scope->holder, NULL, 0);
    scope->holder = 0;
    close(scope->line);
    unlinkat(scope->dir, "holder", AT_REMOVEDIR);
}
