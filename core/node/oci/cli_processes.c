/* Commands that start and terminate processes: create, run, start, exec, delete. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/map.h"
#include "lib/port/file.h"
#include "node/oci/cli_int.h"

enum { KEPT_FDS = 65536 };

static struct json *load(struct oci_reader *r, int at_fd, const char *path, struct str *ret_text)
{
    if (r->rc == 0)
        r->rc = path ? standalone_read(r->a, at_fd, path, ret_text, r->err)
                     : err_set(r->err, E_NOMEM, "out of memory");
    if (r->rc < 0)
        return NULL;
    struct json *document = oci_read_document(r, *ret_text);
    if (r->rc < 0)
        err_wrap(r->err, r->rc, "%s", path);
    return document;
}

/* The configuration as it was at the creation. */
static int load_kept(struct oci_call *call, struct container_spec *s, struct err *err)
{
    struct oci_reader r = {.a = call->a, .err = err};
    struct str text;
    oci_read_spec(&r, load(&r, call->container.dir, "config.json", &text), s);
    return r.rc;
}

static void append(struct arena *a, struct json *object, const char *list, const char *text)
{
    json_append(a, json_array_at(a, object, list), json_new_str(a, str_of(text)));
}

/* ---- a process ---- */

/* The specification wants a warning for these, and the container to run. */
static void drop_unknown_capabilities(struct oci_call *call, struct json *process)
{
    for (struct json *set = json_first(json_get(process, "capabilities")); set; set = set->next) {
        uint32_t index = 0;
        for (struct json *j = json_is(set, JSON_ARRAY) ? json_first(set) : NULL, *next; j;
             j = next, index++) {
            struct err warning;
            next = j->next;
            if (!json_is(j, JSON_STRING) || standalone_knows_capability(json_cstr(j)))
                continue;
            err_set(&warning, E_INVALID, "ignoring unknown capability %s", json_cstr(j));
            oci_warn(call, warning.text);
            json_remove_at(set, index--);
        }
    }
}

/* Of a variable that is given twice the last counts. */
static void settle_env(struct oci_reader *r, struct container_spec *s)
{
    struct map places = {0};
    size_t count = 0, n = 0;
    while (s->env[count])
        count++;
    const char **env = oci_room(r, count, sizeof *env);
    for (const char *const *p = s->env; r->rc == 0 && *p; p++) {
        struct str name = str_make(*p, strcspn(*p, "="));
        const char **place = map_get(&places, name);
        if (!name.n || !name.p[name.n])
            oci_wrong(r, "process", "env", "a list of NAME=VALUE");
        if (!place && map_set(&places, name, place = &env[n++], NULL) < 0)
            r->rc = err_set(r->err, E_NOMEM, "out of memory");
        *place = *p;
    }
    map_done(&places, NULL);
    s->env = env;
}

static int64_t count_of(struct oci_reader *r, const char *what, struct str text, int64_t most)
{
    int64_t n = 0;
    if (r->rc == 0 && (str_to_i64(text, &n) < 0 || n < 0 || n > most))
        r->rc =
            err_set(r->err, E_BAD_REQUEST, "%s \"" STR_FMT "\": must be a number from 0 to %lld",
                    what, STR_ARG(text), (long long)most);
    return r->rc == 0 ? n : 0;
}

/* Sockets from systemd's socket activation go on to the container. */
static unsigned pass_sockets(struct oci_reader *r, struct json *process)
{
    const char *pid = getenv("LISTEN_PID"), *count = getenv("LISTEN_FDS"),
               *names = getenv("LISTEN_FDNAMES");
    if (!pid || !count || atoi(pid) != getpid())
        return 0;
    append(r->a, process, "env", "LISTEN_PID=1");
    append(r->a, process, "env", arena_printf(r->a, "LISTEN_FDS=%s", count));
    if (names)
        append(r->a, process, "env", arena_printf(r->a, "LISTEN_FDNAMES=%s", names));
    return (unsigned)count_of(r, "LISTEN_FDS", str_of(count), KEPT_FDS);
}

static void pass_notify_socket(struct oci_call *call, struct json *config)
{
    struct arena *a = call->a;
    if (!call->container.supervisor)
        return;
    struct json *m = json_append(a, json_array_at(a, config, "mounts"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, m, "source", STANDALONE_NOTIFY);
    json_set_cstr(a, m, "destination", "/run/notify");
    append(a, m, "options", "bind");
    append(a, m, "options", "ro");
    append(a, json_get(config, "process"), "env", "NOTIFY_SOCKET=/run/notify/notify.sock");
}

static const char *path_option(const struct oci_call *call, const char *name)
{
    const char *path = oci_option(call, name);
    return path && path[0] ? path : NULL;
}

static int read_process(struct oci_call *call, struct oci_reader *r, struct json *config,
                        struct container_spec *s, struct standalone_process *p)
{
    const char *kept = oci_option(call, "preserve-fds");
    struct winsize size;
    drop_unknown_capabilities(call, json_get(config, "process"));
    oci_read_spec(r, config, s);
    settle_env(r, s);
    p->console_socket = path_option(call, "console-socket");
    p->pidfd_socket = path_option(call, "pidfd-socket");
    p->pid_file = path_option(call, "pid-file");
    p->kept_fds += kept ? (unsigned)count_of(r, "--preserve-fds", str_of(kept), KEPT_FDS) : 0;
    if (r->rc < 0)
        return r->rc;
    /* One that is closed on exec is our own, and must never reach a container. */
    for (int fd = 3; fd < 3 + (int)p->kept_fds; fd++)
        if (fcntl(fd, F_GETFD) != 0)
            return err_set(r->err, E_BAD_REQUEST, "--preserve-fds: descriptor %d is not open", fd);
    if (s->terminal && !p->foreground && !p->console_socket)
        return err_set(r->err, E_BAD_REQUEST,
                       "a terminal for a detached process needs --console-socket; or set "
                       "process.terminal to false");
    if (p->console_socket && (!s->terminal || p->foreground))
        return err_set(r->err, E_BAD_REQUEST,
                       "--console-socket is for a detached process with a terminal");
    if (s->terminal && p->foreground && ioctl(0, TIOCGWINSZ, &size) == 0 && size.ws_col) {
        s->columns = size.ws_col;
        s->rows = size.ws_row;
    }
    return 0;
}

/* ---- create, run, start, delete ---- */

static int create(struct oci_call *call, struct container_spec *s, struct standalone_process *p,
                  struct err *err)
{
    struct oci_reader r = {.a = call->a, .err = err};
    const char *bundle = path_option(call, "bundle"), *rootless = oci_option(call, "rootless");
    struct standalone_options o = {
        .bundle = bundle ? bundle : ".",
        .no_pivot = oci_switch(call, "no-pivot"),
        .keep_keyring = oci_switch(call, "no-new-keyring"),
        .systemd = oci_switch(call, "systemd-cgroup"),
        .rootless =
            cstr_eq(rootless, "true") || (!cstr_eq(rootless, "false") && standalone_is_rootless()),
    };
    struct json *config =
        load(&r, FILE_HERE, arena_printf(r.a, "%s/config.json", o.bundle), &o.config);
    p->kept_fds = pass_sockets(&r, json_get(config, "process"));
    pass_notify_socket(call, config);
    int rc = read_process(call, &r, config, s, p);
    o.limits = s->resources.files;
    o.limit_count = s->resources.count;
    if (rc == 0 && s->cwd[0] && !s->args[0]) /* without any `process` it is start that fails */
        rc = err_set(err, E_INVALID, "process.args: must name a program");
    return rc < 0 ? rc : standalone_create(&call->container, s, &o, p, err);
}

int oci_create(struct oci_call *call, struct err *err)
{
    struct container_spec s = {0};
    struct standalone_process p = {0};
    return create(call, &s, &p, err);
}

int oci_run(struct oci_call *call, struct err *err)
{
    struct container_spec s = {0};
    struct standalone_process p = {.foreground = !oci_switch(call, "detach"),
                                   .subreaper = !oci_switch(call, "no-subreaper")};
    struct err later;
    int rc = create(call, &s, &p, err);
    if (rc < 0)
        return rc;
    rc = standalone_start(&call->container, &s, err);
    if (rc == 0 && p.foreground)
        call->status = standalone_foreground(&call->container, &p);
    else if (rc == 0)
        standalone_await_ready(&call->container);
    if ((rc < 0 || (p.foreground && !oci_switch(call, "keep"))) &&
        standalone_delete(&call->container, &s, &later) < 0)
        oci_warn(call, later.text);
    return rc;
}

int oci_start(struct oci_call *call, struct err *err)
{
    static const char *const unfit[] = {[STANDALONE_CREATING] = "a container that is being created",
                                        [STANDALONE_RUNNING] = "an already running container",
                                        [STANDALONE_PAUSED] = "a container in the paused state",
                                        [STANDALONE_STOPPED] = "a container that has stopped"};
    struct container_spec s = {0};
    if (unfit[call->container.status])
        return err_set(err, E_CONFLICT, "cannot start %s", unfit[call->container.status]);
    int rc = load_kept(call, &s, err);
    if (rc == 0 && (rc = standalone_start(&call->container, &s, err)) == 0)
        standalone_await_ready(&call->container);
    return rc;
}

int oci_delete(struct oci_call *call, struct err *err)
{
    struct standalone *c = &call->container;
    struct container_spec s = {0};
    bool force = oci_switch(call, "force");
    int rc = standalone_open(c, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND && force ? 0 : rc;
    /* The specification refuses a created one too; containerd relies on runc, which does not. */
    if (!force && c->status != STANDALONE_STOPPED && c->status != STANDALONE_CREATED)
        return err_set(err, E_CONFLICT, "cannot delete container %s that is not stopped: %s", c->id,
                       standalone_status_name(c->status));
    if (c->state[0] && load_kept(call, &s, err) < 0) {
        oci_warn(call, err->text);
        s.hook_count = 0;
    }
    return standalone_delete(c, &s, err);
}

/* ---- exec ---- */

static const struct json *values(const struct oci_call *call, const char *option)
{
    return json_first(json_get(call->options, option));
}

static void change_user(struct oci_call *call, struct oci_reader *r, struct json *user)
{
    struct str gid = str_of(oci_option(call, "user")), uid;
    if (str_split(&gid, ':', &uid))
        json_set_i64(r->a, user, "uid", count_of(r, "--user", uid, INT32_MAX));
    if (gid.p)
        json_set_i64(r->a, user, "gid", count_of(r, "the group of --user", gid, INT32_MAX));
    for (const struct json *j = values(call, "additional-gids"); j; j = j->next)
        json_append(r->a, json_array_at(r->a, user, "additionalGids"),
                    json_new_i64(r->a, count_of(r, "--additional-gids", json_str(j), INT32_MAX)));
}

/* The container's own process, changed by the options. */
static void change_process(struct oci_call *call, struct oci_reader *r, struct json *process)
{
    static const struct container_pair texts[] = {
        {"cwd", "cwd"}, {"apparmor", "apparmorProfile"}, {"process-label", "selinuxLabel"}};
    static const char *const sets[] = {"bounding", "effective", "permitted", "ambient"};
    struct arena *a = call->a;
    json_remove(process, "args");
    for (const char **word = call->words; *word; word++)
        append(a, process, "args", *word);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (path_option(call, texts[i].name))
            json_set_cstr(a, process, texts[i].value, oci_option(call, texts[i].name));
    for (const struct json *j = values(call, "env"); j; j = j->next)
        append(a, process, "env", json_cstr(j));
    for (const struct json *j = values(call, "cap"); j; j = j->next)
        for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++)
            append(a, json_object_at(a, process, "capabilities"), sets[i], json_cstr(j));
    json_set_bool(a, process, "terminal", oci_switch(call, "tty"));
    if (oci_option(call, "no-new-privs"))
        json_set_bool(a, process, "noNewPrivileges", oci_switch(call, "no-new-privs"));
    change_user(call, r, json_object_at(a, process, "user"));
}

/* What confines the container holds for a process whose file is silent about it. */
static void replace_process(struct arena *a, struct json *config, struct json *process)
{
    static const char *const inherited[] = {"capabilities",   "rlimits",   "apparmorProfile",
                                            "oomScoreAdj",    "scheduler", "ioPriority",
                                            "execCPUAffinity"};
    for (size_t i = 0; i < sizeof inherited / sizeof inherited[0]; i++) {
        const struct json *first = json_get(json_get(config, "process"), inherited[i]);
        if (first && json_absent(json_get(process, inherited[i])))
            json_set(a, process, inherited[i], json_clone(a, first));
    }
    json_set(a, config, "process", process);
}

int oci_exec(struct oci_call *call, struct err *err)
{
    struct standalone *c = &call->container;
    struct oci_reader r = {.a = call->a, .err = err};
    struct container_spec s = {0};
    struct standalone_process p = {.foreground = !oci_switch(call, "detach"),
                                   .sub_cgroup = path_option(call, "cgroup")};
    const char *file = path_option(call, "process");
    struct str text;
    /* While it is being created, its root is still the machine's. */
    if (c->status == STANDALONE_STOPPED || c->status == STANDALONE_CREATING)
        return err_set(err, E_CONFLICT, "cannot exec in a %s container",
                       standalone_status_name(c->status));
    if (c->status == STANDALONE_PAUSED && !oci_switch(call, "ignore-paused"))
        return err_set(err, E_CONFLICT,
                       "cannot exec in a paused container (use --ignore-paused to override)");
    struct json *config = load(&r, c->dir, "config.json", &text);
    if (file)
        replace_process(r.a, config, load(&r, FILE_HERE, file, &text));
    else
        change_process(call, &r, json_object_at(r.a, config, "process"));
    int rc = read_process(call, &r, config, &s, &p);
    if (rc == 0 && !s.args[0])
        rc = err_set(err, E_BAD_REQUEST, "a command is required");
    if (rc == 0 && (rc = standalone_exec(c, &s, &p, err)) == 0 && p.foreground)
        call->status = standalone_foreground(&call->container, &p);
    return rc;
}
