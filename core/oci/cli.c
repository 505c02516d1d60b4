/* Command and option tables, argument parsing, help and logging. See cli.h. */
#include "oci/cli.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "codec/time.h"
#include "keelson_version.h"
#include "oci/cli_int.h"
#include "port/file.h"

enum { ARENA_BYTES = 256 * 1024 * 1024, ANY = -1, EXEC_FAILED = 255 };

enum subject { NONE, NAMED, EXISTING };

static const struct command {
    const char *name;
    oci_command_fn *run;
    enum subject subject;
    int words; /* at most, behind the id. ANY: and options end at the id */
    const char *arguments, *help;
} commands[] = {
    {"create", oci_create, NAMED, 0, "ID", "makes a container whose program waits for start"},
    {"start", oci_start, EXISTING, 0, "ID", "begins the program of a created container"},
    {"run", oci_run, NAMED, 0, "ID", "creates, starts, waits for the end and deletes"},
    {"exec", oci_exec, EXISTING, ANY, "ID [COMMAND...]", "runs another process in a container"},
    {"state", oci_state, EXISTING, 0, "ID", "prints the state of a container"},
    {"list", oci_list, NONE, 0, "", "prints the containers"},
    {"ps", oci_ps, EXISTING, ANY, "ID [PS OPTION...]", "prints the processes of a container"},
    {"events", oci_events, EXISTING, 0, "ID", "prints usage and out-of-memory kills"},
    {"update", oci_update, EXISTING, 0, "ID", "changes limits"},
    {"pause", oci_pause, EXISTING, 0, "ID", "freezes all processes"},
    {"resume", oci_resume, EXISTING, 0, "ID", "thaws them"},
    {"kill", oci_kill, EXISTING, 1, "ID [SIGNAL]", "sends a signal (TERM) to the first process"},
    {"delete", oci_delete, NAMED, 0, "ID", "removes a container that does not run"},
    {"spec", oci_spec, NONE, 0, "", "writes a config.json to begin with"},
    {"features", oci_features, NONE, 0, "", "prints what this runtime understands"},
    {0},
};

static const struct option_row {
    const char *commands; /* "": it stands before the command */
    const char *name;
    char letter;
    const char *value; /* "": a switch */
    const char *help;
} options[] = {
    {"", "root", 0, "DIR", "where the state is kept (/run/keelson-oci)"},
    {"", "log", 0, "FILE", "gets warnings and errors"},
    {"", "log-format", 0, "FORMAT", "text or json (text)"},
    {"", "debug", 0, "", "logs each command"},
    {"", "systemd-cgroup", 0, "", "cgroupsPath is slice:prefix:name, a scope of systemd"},
    {"", "rootless", 0, "WHEN", "do without a cgroup that is denied: true, false, auto"},
    {"", "criu", 0, "PATH", "has no effect, as in runc"},
    {"", "version", 'v', "", "prints the version"},
    {"create run spec", "bundle", 'b', "DIR", "holds config.json (.)"},
    {"create run exec", "console-socket", 0, "PATH", "gets the master of the terminal"},
    {"create run exec", "pidfd-socket", 0, "PATH", "gets a pidfd of the process"},
    {"create run exec", "pid-file", 0, "FILE", "gets the pid of the process"},
    {"create run exec", "preserve-fds", 0, "N", "passes N more descriptors on"},
    {"create run", "no-pivot", 0, "", "no pivot_root, for a machine that runs from a ramdisk"},
    {"create run", "no-new-keyring", 0, "", "keeps the caller's session keyring"},
    {"run exec", "detach", 'd', "", "returns when the program runs"},
    {"run", "keep", 0, "", "does not delete the container"},
    {"run", "no-subreaper", 0, "", "does not adopt orphans"},
    {"exec", "process", 'p', "FILE", "the process, as in config.json"},
    {"exec", "cwd", 0, "DIR", "the working directory"},
    {"exec", "env", 'e', "NAME=VALUE", "a variable; may be repeated"},
    {"exec", "tty", 't', "", "with a terminal"},
    {"exec", "user", 'u', "UID[:GID]", "as this user"},
    {"exec", "additional-gids", 'g', "GID", "a further group; may be repeated"},
    {"exec", "cap", 'c', "NAME", "a further capability; may be repeated"},
    {"exec", "apparmor", 0, "PROFILE", "under this AppArmor profile"},
    {"exec", "process-label", 0, "LABEL", "refused: SELinux is not supported"},
    {"exec", "no-new-privs", 0, "", "set-user-id programs gain nothing"},
    {"exec", "cgroup", 0, "PATH", "in this group below the container's"},
    {"exec", "ignore-paused", 0, "", "waits for a paused container"},
    {"list ps", "format", 'f', "FORMAT", "table or json (table)"},
    {"list", "quiet", 'q', "", "only the ids"},
    {"events", "interval", 0, "TIME", "between two reports of usage (5s)"},
    {"events", "stats", 0, "", "one report of usage"},
    {"kill", "all", 'a', "", "to all of its processes"},
    {"delete", "force", 'f', "", "kills it first; no error when there is none"},
    {"spec", "rootless", 0, "", "for a user who is not root"},
    {"update", "resources", 'r', "FILE", "as linux.resources of config.json; - is stdin"},
    {"update", "memory", 0, "BYTES", "as 512m; -1 lifts a limit"},
    {"update", "memory-reservation", 0, "BYTES", "not reclaimed while others can be"},
    {"update", "memory-swap", 0, "BYTES", "memory and swap together"},
    {"update", "cpu-quota", 0, "MICROSECONDS", "of CPU in a period"},
    {"update", "cpu-period", 0, "MICROSECONDS", "that period"},
    {"update", "cpu-burst", 0, "MICROSECONDS", "of unused quota that may be saved"},
    {"update", "cpu-share", 0, "N", "weight, 2 to 262144"},
    {"update", "cpu-idle", 0, "N", "1: runs only when others do not"},
    {"update", "cpuset-cpus", 0, "LIST", "CPUs, as 0-3,7"},
    {"update", "cpuset-mems", 0, "LIST", "memory nodes"},
    {"update", "pids-limit", 0, "N", "processes and threads"},
    {"update", "blkio-weight", 0, "N", "weight at disks, 10 to 1000"},
    {"update", "cpu-rt-period", 0, "N", "refused: only cgroup v1 has it"},
    {"update", "cpu-rt-runtime", 0, "N", "refused: only cgroup v1 has it"},
    {"update", "l3-cache-schema", 0, "TEXT", "refused: Intel RDT is not supported"},
    {"update", "mem-bw-schema", 0, "TEXT", "refused: Intel RDT is not supported"},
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
    buf_printf(&line,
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
            "    An OCI runtime with the command line of runc. COMMAND --help tells more.\n\n");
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
        return err_set(err, E_BAD_REQUEST, "%s wants a value: %s", word, o->value);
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
            rc = err_set(err, E_BAD_REQUEST, "unexpected word '%s' (see --help)", *at);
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
        return err_set(err, E_BAD_REQUEST, "the container's id is missing");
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

/* What a caller may have left so that it would mislead us: closed streams, children that reap
 * themselves. */
static void settle(void)
{
    for (int fd = 0, null; fd < 3; fd++)
        if (fcntl(fd, F_GETFD) < 0 && file_open(FILE_HERE, "/dev/null", &null, NULL) == 0)
            fcntl(null, F_SETFD, 0);
    signal(SIGCHLD, SIG_DFL);
}

int oci_cli_main(int argc, char **argv)
{
    struct arena a CLEANUP_ARENA;
    struct oci_call call = {.a = &a, .container = {.a = &a, .warn = oci_warn, .warn_ctx = &call}};
    const struct command *c = NULL;
    struct err err = {0};
    const char *supervisor = getenv("NOTIFY_SOCKET");
    call.container.supervisor = supervisor && supervisor[0] ? supervisor : NULL;
    settle();
    arena_init(&a, ARENA_BYTES);
    buf_init(&call.out, OCI_OUTPUT_BYTES);
    call.options = json_new(&a, JSON_OBJECT);
    call.words = arena_zalloc(&a, ((size_t)argc + 1) * sizeof *call.words);
    int rc = a.failed ? err_set(&err, E_NOMEM, "out of memory") : read_call(&call, argv, &c, &err);
    if (rc == 0 && oci_switch(&call, "version"))
        buf_puts(&call.out,
                 "keelson version " KEELSON_VERSION "\nspec: " CONTAINER_OCI_VERSION "\n");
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
