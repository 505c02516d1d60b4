/* Runs host tools: ps(1) to list processes, and systemd-run(1) to create a scope. The container
 * gets a cgroup within that delegated scope, where systemd changes no limits. */
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/backoff.h"

enum { SCOPE_RETRIES = 8, RETRY_FIRST_MS = 10, RETRY_MAX_MS = 2000 };

/* *ret_line is its stdin, stdout and stderr. */
static int begin(const char *const *args, pid_t *ret_pid, int *ret_line, struct err *err)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set_errno(err, "%s", args[0]);
    const struct subprocess s = {.argv = args, .streams = {ends[1], ends[1], ends[1]}};
    const int rc = subprocess_start(&s, ret_pid, err);
    close(ends[1]);
    if (rc < 0)
        close(ends[0]);
    else
        *ret_line = ends[0];
    return rc;
}

int standalone_ps(struct arena *a, const char *const *args, struct str *ret_text, struct err *err)
{
    pid_t pid = 0;
    int line = -1, rc = begin(args, &pid, &line, err);
    if (rc < 0)
        return rc;
    rc = standalone_read_fd(a, line, ret_text, err);
    close(line);
    const int status = subprocess_wait(pid, args[0], 0, NULL);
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
        return err_wrap(err, rc, "--systemd-cgroup");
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
    for (struct backoff b = {0};
         rc == -E_UNAVAILABLE && strstr(err->text, "already") && b.failures < SCOPE_RETRIES;) {
        standalone_scope_release(scope);
        poll(NULL, 0, (int)backoff_next_exact(&b, RETRY_FIRST_MS, RETRY_MAX_MS));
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
    subprocess_kill(scope->holder);
    scope->holder = 0;
    close(scope->line);
    unlinkat(scope->dir, "holder", AT_REMOVEDIR);
}
