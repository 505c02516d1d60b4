/* Command and option tables, argument parsing, help and logging. See cli.h. */
#include "node/oci/cli.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/version.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "node/oci/cli_int.h"

enum { ARENA_BYTES = 256 * 1024 * 1024, ANY = -1, EXEC_FAILED = 255 };

enum subject { NONE, NAMED, EXISTING };

static const struct command {
    const char *name;
    oci_command_fn *run;
    enum subject subject;
    int words; /* at most, behind the id. ANY: and options end at the id */
    const char *arguments, *help;
} commands[] = {
    {"create", oci_create, NAMED, 0, "ID", "create a container without starting its process"},
    {"start", oci_start, EXISTING, 0, "ID", "start the process of a created container"},
    {"run", oci_run, NAMED, 0, "ID",
     "create and start a container, wait for it to exit, and delete it"},
    {"exec", oci_exec, EXISTING, ANY, "ID [COMMAND...]",
     "run an additional process in a container"},
    {"state", oci_state, EXISTING, 0, "ID", "print the state of a container"},
    {"list", oci_list, NONE, 0, "", "list containers"},
    {"ps", oci_ps, EXISTING, ANY, "ID [PS OPTION...]", "list the processes of a container"},
    {"events", oci_events, EXISTING, 0, "ID", "print resource usage and OOM events"},
    {"update", oci_update, EXISTING, 0, "ID", "update resource limits"},
    {"pause", oci_pause, EXISTING, 0, "ID", "suspend all processes of a container"},
    {"resume", oci_resume, EXISTING, 0, "ID", "resume a paused container"},
    {"kill", oci_kill, EXISTING, 1, "ID [SIGNAL]",
     "send a signal (default TERM) to the container's init process"},
    {"delete", oci_delete, NAMED, 0, "ID", "delete a stopped container"},
    {"spec", oci_spec, NONE, 0, "", "write a default config.json"},
    {"features", oci_features, NONE, 0, "", "print the supported features"},
    {0},
};

static const struct option_row {
    const char *commands; /* "": it stands before the command */
    const char *name;
    char letter;
    const char *value; /* "": a switch */
    const char *help;
} options[] = {
    {"", "root", 0, "DIR", "state directory (default /run/keelson-oci)"},
    {"", "log", 0, "FILE", "log file for warnings and errors"},
    {"", "log-format", 0, "FORMAT", "text (default) or json"},
    {"", "debug", 0, "", "enable debug logging"},
    {"", "systemd-cgroup", 0, "", "use a systemd scope; cgroupsPath is slice:prefix:name"},
    {"", "rootless", 0, "WHEN", "ignore cgroup permission errors: true, false or auto"},
    {"", "criu", 0, "PATH", "ignored, as in runc"},
    {"", "version", 'v', "", "print the version"},
    {"create run spec", "bundle", 'b', "DIR", "bundle directory with config.json (default .)"},
    {"create run exec", "console-socket", 0, "PATH",
     "socket that receives the terminal's master descriptor"},
    {"create run exec", "pidfd-socket", 0, "PATH", "socket that receives a pidfd of the process"},
    {"create run exec", "pid-file", 0, "FILE", "file to write the PID to"},
    {"create run exec", "preserve-fds", 0, "N", "pass N additional file descriptors"},
    {"create run", "no-pivot", 0, "", "do not use pivot_root; for hosts that run from a ramdisk"},
    {"create run", "no-new-keyring", 0, "", "keep the caller's session keyring"},
    {"run exec", "detach", 'd', "", "return once the process has started"},
    {"run", "keep", 0, "", "do not delete the container after it exits"},
    {"run", "no-subreaper", 0, "", "do not act as a subreaper"},
    {"exec", "process", 'p', "FILE", "process specification, as in config.json"},
    {"exec", "cwd", 0, "DIR", "working directory"},
    {"exec", "env", 'e', "NAME=VALUE", "environment variable; may be repeated"},
    {"exec", "tty", 't', "", "with a terminal"},
    {"exec", "user", 'u', "UID[:GID]", "user and group to run as"},
    {"exec", "additional-gids", 'g', "GID", "supplementary group; may be repeated"},
    {"exec", "cap", 'c', "NAME", "additional capability; may be repeated"},
    {"exec", "apparmor", 0, "PROFILE", "AppArmor profile"},
    {"exec", "process-label", 0, "LABEL", "unsupported: SELinux is not implemented"},
    {"exec", "no-new-privs", 0, "", "set no_new_privs"},
    {"exec", "cgroup", 0, "PATH", "run in this sub-cgroup of the container"},
    {"exec", "ignore-paused", 0, "", "allow exec in a paused container; it runs after resume"},
    {"list ps", "format", 'f', "FORMAT", "table (default) or json"},
    {"list", "quiet", 'q', "", "print only container IDs"},
    {"events", "interval", 0, "TIME", "interval between usage reports (default 5s)"},
    {"events", "stats", 0, "", "print one usage report and exit"},
    {"kill", "all", 'a', "", "signal all processes of the container"},
    {"delete", "force", 'f', "", "kill it if it is running; succeed if it does not exist"},
    {"spec", "rootless", 0, "", "generate a configuration for a non-root user"},
    {"update", "resources", 'r', "FILE", "file in the format of linux.resources; - is stdin"},
    {"update", "memory", 0, "BYTES", "memory limit, like 512m; -1 removes the limit"},
    {"update", "memory-reservation", 0, "BYTES", "memory protected from reclaim (soft limit)"},
    {"update", "memory-swap", 0, "BYTES", "limit of memory plus swap"},
    {"update", "cpu-quota", 0, "MICROSECONDS", "CPU time per period"},
    {"update", "cpu-period", 0, "MICROSECONDS", "CPU scheduling period"},
    {"update", "cpu-burst", 0, "MICROSECONDS", "unused CPU quota that may accumulate"},
    {"update", "cpu-share", 0, "N", "CPU shares, 2 to 262144"},
    {"update", "cpu-idle", 0, "N", "1: run only when the CPU is otherwise idle"},
    {"update", "cpuset-cpus", 0, "LIST", "allowed CPUs, like 0-3,7"},
    {"update", "cpuset-mems", 0, "LIST", "allowed NUMA memory nodes"},
    {"update", "pids-limit", 0, "N", "maximum number of processes and threads"},
    {"update", "blkio-weight", 0, "N", "block I/O weight, 10 to 1000"},
    {"update", "cpu-rt-period", 0, "N", "unsupported: requires cgroup v1"},
    {"update", "cpu-rt-runtime", 0, "N", "unsupported: requires cgroup v1"},
    {"update", "l3-cache-schema", 0, "TEXT", "unsupported: Intel RDT is not implemented"},
    {"update", "mem-bw-schema", 0, "TEXT", "unsupported: Intel RDT is not implemented"},
    {0},
};

static bool belongs(const struct option_row *o, const struct command *c)
{
    struct str rest = str_of(o->commands), name;
    while (str_split(&rest, ' ', &name))
        if (str_is(name, c ? c->name : ""))
            return true;
    return false;
}

const char *oci_option(const struct oci_call *call, const char *name)
{
    const struct json *values = json_get(call->options, name);
    return json_count(values) ? json_cstr(values->list.last) : NULL;
}

bool oci_switch(const struct oci_call *call, const char *name)
{
    return cstr_eq(oci_option(call, name), "true");
}

/* ---- output ---- */

void oci_print(struct oci_call *call, const struct json *document)
{
    json_write_pretty(&call->out, document);
    if (!str_ends(buf_str(&call->out), STR("\n")))
        buf_putc(&call->out, '\n');
}

/* False: it went to no file. */
static bool put_log(const struct oci_call *call, const char *level, const char *text)
{
    struct buf line CLEANUP_BUF;
    const char *path = oci_option(call, "log");
    bool json = cstr_eq(oci_option(call, "log-format"), "json");
    char now[TIME_TEXT];
    int fd = 2;
    buf_init(&line, OCI_OUTPUT_BYTES);
    bool filed = path && file_open_append(FILE_HERE, path, 0644, &fd, NULL) == 0;
    if (!filed && !json) {
        fprintf(stderr, "keelson oci: %s: %s\n", level, text);
        return false;
    }
    time_format((int64_t)time(NULL) * 1000000, now);
    json_format(&line,
                json ? "{\"time\":\"%s\",\"level\":\"%s\",\"msg\":" : "time=\"%s\" level=%s msg=",
                now, level);
    json_write_string(&line, str_of(text));
    dprintf(fd, "%s%s\n", buf_cstr(&line), json ? "}" : "");
    if (filed)
        close(fd);
    return filed;
}

void oci_warn(void *ctx, const char *text)
{
    put_log(ctx, "warning", text);
}

static void put_help(struct buf *out, const struct command *c)
{
    if (c)
        buf_printf(out, "keelson oci %s [OPTION...] %s\n    %s\n", c->name, c->arguments, c->help);
    else
        buf_puts(
            out,
            "keelson oci [OPTION...] COMMAND [OPTION...] [ID]\n"
            "    A runc-compatible OCI runtime. Use COMMAND --help for a command's options.\n\n");
    for (const struct command *each = commands; !c && each->name; each++)
        buf_printf(out, "  %-10s%s\n", each->name, each->help);
    buf_putc(out, '\n');
    for (const struct option_row *o = options; o->name; o++) {
        char letter[] = {'-', o->letter, ',', 0};
        if (belongs(o, c))
            buf_printf(out, "  %3s --%s %-*s %s\n", o->letter ? letter : "", o->name,
                       25 - (int)strlen(o->name), o->value, o->help);
    }
}

/* ---- reading the words ---- */

/* As Go's programs read them: one dash or two, the value behind "=" or in the next word. */
static int read_option(struct oci_call *call, const struct command *c, char ***at, struct err *err)
{
    const char *word = *(*at)++;
    struct str value = str_of(word + (word[1] == '-' ? 2 : 1)), name;
    const struct option_row *o = options;
    str_split(&value, '=', &name);
    if (str_is(name, "h") || str_is(name, "help")) {
        json_array_at(call->a, call->options, "help");
        return 0;
    }
    while (o->name &&
           !((str_is(name, o->name) || (name.n == 1 && name.p[0] == o->letter)) && belongs(o, c)))
        o++;
    if (!o->name)
        return err_set(err, E_BAD_REQUEST, "unknown option %s (see --help)", word);
    if (!value.p && o->value[0] && !**at)
        return err_set(err, E_BAD_REQUEST, "%s requires a value: %s", word, o->value);
    if (!value.p)
        value = str_of(o->value[0] ? *(*at)++ : "true");
    if (!o->value[0] && !str_is(value, "true") && !str_is(value, "false"))
        return err_set(err, E_BAD_REQUEST, "%s: must be true or false", word);
    json_append(call->a, json_array_at(call->a, call->options, o->name),
                json_new_str(call->a, value));
    return 0;
}

static bool is_option(const char *word)
{
    return word && word[0] == '-' && word[1];
}

static int read_rest(struct oci_call *call, const struct command *c, char **at, struct err *err)
{
    int count = 0, rc = 0;
    for (bool plain = false; rc == 0 && *at;) {
        if (cstr_eq(*at, "--") && (!plain || !count)) {
            plain = true;
            at++;
        } else if (!plain && is_option(*at))
            rc = read_option(call, c, &at, err);
        else if (c->subject != NONE && !call->container.id) {
            call->container.id = *at++;
            plain |= c->words == ANY;
        } else if (count == c->words)
            rc = err_set(err, E_BAD_REQUEST, "unexpected argument '%s' (see --help)", *at);
        else
            call->words[count++] = *at++;
    }
    return rc;
}

static int read_call(struct oci_call *call, char **at, const struct command **ret_command,
                     struct err *err)
{
    const struct command *c = commands;
    int rc = 0;
    while (rc == 0 && is_option(*at))
        rc = read_option(call, NULL, &at, err);
    if (rc == 0 && cstr_eq(*at, "help"))
        json_array_at(call->a, call->options, *at++);
    if (rc < 0 || !*at)
        return rc;
    /* Also with --help, by which podman asks whether there is such a command. */
    if (cstr_eq(*at, "checkpoint") || cstr_eq(*at, "restore"))
        return err_set(err, E_UNSUPPORTED,
                       "checkpoint and restore (CRIU) are not supported by this runtime");
    while (c->name && !cstr_eq(c->name, *at))
        c++;
    if (!c->name)
        return err_set(err, E_BAD_REQUEST, "unknown command '%s' (see --help)", *at);
    *ret_command = c;
    return read_rest(call, c, at + 1, err);
}

/* Accepts one of the choices in any letter case, and stores it in canonical case. */
static int check_choice(struct oci_call *call, const char *name, const char *choices,
                        struct err *err)
{
    const char *value = oci_option(call, name);
    struct str rest = str_of(choices), one;
    if (!value)
        return 0;
    while (str_split(&rest, '|', &one))
        if (str_eq_nocase(one, str_of(value)))
            return json_append(call->a, json_get(call->options, name), json_new_str(call->a, one))
                       ? 0
                       : err_set(err, E_NOMEM, "out of memory");
    return err_set(err, E_BAD_REQUEST, "--%s %s: must be %s", name, value, choices);
}

static int perform(struct oci_call *call, const struct command *c, struct err *err)
{
    const char *own = getenv("XDG_RUNTIME_DIR"), *root = oci_option(call, "root");
    int rc;
    if ((rc = check_choice(call, "log-format", "text|json", err)) < 0 ||
        (rc = check_choice(call, "format", "table|json", err)) < 0 ||
        (rc = check_choice(call, "rootless", "true|false|auto", err)) < 0)
        return rc;
    if (c->subject != NONE && !call->container.id)
        return err_set(err, E_BAD_REQUEST, "a container ID is required");
    call->container.root =
        root ? root
             : arena_printf(call->a, "%s/keelson-oci",
                            own && own[0] && standalone_is_rootless() ? own : "/run");
    const char *told =
        arena_printf(call->a, "%s %s", c->name, c->subject ? call->container.id : "");
    if (call->a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (oci_switch(call, "debug"))
        put_log(call, "debug", told);
    if (c->subject == EXISTING && (rc = standalone_open(&call->container, err)) < 0)
        return rc;
    return c->run(call, err);
}

int oci_cli_main(int argc, char **argv)
{
    struct arena a CLEANUP_ARENA;
    struct oci_call call = {.a = &a, .container = {.a = &a, .warn = oci_warn, .warn_ctx = &call}};
    const struct command *c = NULL;
    struct err err = {0};
    const char *supervisor = getenv("NOTIFY_SOCKET");
    call.container.supervisor = supervisor && supervisor[0] ? supervisor : NULL;
    arena_init(&a, ARENA_BYTES);
    buf_init(&call.out, OCI_OUTPUT_BYTES);
    call.options = json_new(&a, JSON_OBJECT);
    call.words = arena_zalloc(&a, ((size_t)argc + 1) * sizeof *call.words);
    int rc = a.failed ? err_set(&err, E_NOMEM, "out of memory") : read_call(&call, argv, &c, &err);
    if (rc == 0 && oci_switch(&call, "version"))
        buf_printf(&call.out, "keelson version %s\nspec: " CONTAINER_OCI_VERSION "\n",
                   keelson_version);
    else if (rc == 0 && (!c || json_get(call.options, "help")))
        put_help(&call.out, c);
    else if (rc == 0)
        rc = perform(&call, c, &err);
    if (rc == 0 && (a.failed || call.out.failed))
        rc = err_set(&err, E_NOMEM, "out of memory");
    if (rc == 0 && (fputs(buf_cstr(&call.out), stdout) < 0 || fflush(stdout) != 0))
        rc = err_set_errno(&err, "stdout");
    buf_done(&call.out);
    if (rc == 0)
        return call.status;
    if (c)
        err_wrap(&err, rc, "%s failed", c->name);
    if (put_log(&call, "error", err.text))
        fprintf(stderr, "%s\n", err.text);
    return c && c->run == oci_exec ? EXEC_FAILED : 1;
}
