/* See command.h. */
#include "drivers/restic/command.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "drivers/image/space.h"
#include "drivers/restic/progress.h"
#include "drivers/restic/sandbox.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define TEMPORARY_DIR RESTIC_SANDBOX_WORK "/" RESTIC_LANE_TEMPORARY

enum {
    MIB = 1024 * 1024,
    MAX_ENVIRONMENT = 20,
    MAX_LINE_BYTES = 4096, /* the rest of a line is ignored */
    MAX_ERROR_BYTES = 64 * 1024,
    PIPE_BYTES = 64 * 1024,
    POLL_MS = 20,
    MEASURE_MS = 1000,
    UNLOCK_MS = 3000, /* for an interrupted restic to remove its lock */
    MIN_VERSION = 14,
};

struct environment {
    const char *at[MAX_ENVIRONMENT + 1];
    size_t count;
};

struct process {
    struct restic_command *command;
    pid_t pid;
    int pidfd, output_fd, errors_fd, listener_fd;
    int socket_fd; /* for the child to send the listener; or -1 */
    struct restic_progress progress;
    int64_t measured_ms;
    bool is_dismissed; /* by on_line */
    struct buf errors;
    size_t line_bytes;
    char line[MAX_LINE_BYTES];
};

static const char *text(const struct restic_call *c, const char *path)
{
    return json_path_cstr(c->job, path);
}

static const char *join(const struct restic_call *c, const char *prefix, const char *rest)
{
    return arena_printf(c->arena, "%s%s", prefix, rest);
}

static int64_t memory_mib(const struct restic_call *c)
{
    return json_path_i64(c->job, "memoryMiB", 0);
}

/* ---- arguments and environment ---- */

static const char *repository(const struct restic_call *c)
{
    const struct str endpoint = str_of(text(c, "s3.endpoint")),
                     prefix = str_of(text(c, "s3.prefix"));
    if (!endpoint.n)
        return RESTIC_SANDBOX_REPOSITORY;
    const char *url = arena_printf(c->arena, "s3:%s%s%s/%s%svolumes/%s", endpoint.p,
                                   str_ends(endpoint, STR("/")) ? "" : "/", text(c, "s3.bucket"),
                                   prefix.p, !prefix.n || str_ends(prefix, STR("/")) ? "" : "/",
                                   text(c, "secrets.directory"));
    return url ? url : "";
}

static const char *const credentials[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                          "AWS_SESSION_TOKEN"};
enum { CREDENTIALS = sizeof credentials / sizeof credentials[0] };

static struct str credential(const struct restic_call *c, size_t i)
{
    return json_str(json_get(json_get(c->job, "secrets"), credentials[i]));
}

static void add(struct environment *env, const char *entry)
{
    ASSERT(env->count < MAX_ENVIRONMENT);
    env->at[env->count++] = entry;
}

static void set_environment(const struct restic_call *c, struct environment *env)
{
    const char *no_proxy = "NO_PROXY=";
    add(env, join(c, "RESTIC_REPOSITORY=", repository(c)));
    add(env, join(c, "RESTIC_PASSWORD=", text(c, "secrets.password")));
    for (size_t i = 0; i < CREDENTIALS; i++)
        add(env, arena_printf(c->arena, "%s=%s", credentials[i], credential(c, i).p));
    add(env, join(c, "HTTP_PROXY=", json_path_cstr(c->outbound, "http_proxy")));
    add(env, join(c, "HTTPS_PROXY=", json_path_cstr(c->outbound, "https_proxy")));
    for (const struct json *n = json_first(json_get(c->outbound, "no_proxy")); n && no_proxy;
         n = n->next)
        no_proxy = arena_printf(c->arena, "%s%s,", no_proxy, json_cstr(n));
    add(env, no_proxy);
    add(env, "SSL_CERT_FILE=" RESTIC_SANDBOX_WORK "/" RESTIC_CA_FILE);
    add(env, "RESTIC_CACHE_DIR=" RESTIC_SANDBOX_WORK "/" RESTIC_LANE_CACHE);
    add(env, "TMPDIR=" TEMPORARY_DIR);
    add(env, "TZ=UTC");
    add(env, "GODEBUG=netdns=go");
    add(env, "GOMAXPROCS=2");
    add(env, "GOGC=20");
}

void restic_command_add(struct restic_command *r, const char *prefix, const char *rest)
{
    ASSERT(r->count < RESTIC_MAX_WORDS);
    const char *word = join(r->call, prefix, rest);
    r->argv[r->count++] = word ? word : "";
}

struct restic_command *restic_command_init(struct restic_command *r, const struct restic_call *c,
                                           const char *name)
{
    *r = (struct restic_command){.call = c,
                                 .argv = {"restic", name, "--quiet"},
                                 .count = 3,
                                 .stuck_s = RESTIC_STUCK_S,
                                 .disk_fd = -1};
    if (json_get(c->job, "s3")) {
        restic_command_add(r, "--option=s3.region=", text(c, "s3.region"));
        restic_command_add(r, "--option=s3.bucket-lookup=",
                           cstr_eq(text(c, "s3.addressing"), "VirtualHost") ? "dns" : "path");
    }
    return r;
}

/* ---- what it prints ---- */

static int64_t clock_ms(clockid_t clock)
{
    struct timespec t = {0};
    clock_gettime(clock, &t);
    return t.tv_sec * INT64_C(1000) + t.tv_nsec / 1000000;
}

/* A server may quote the request, so a line ends before any credential, or the start of one. */
static struct str without_credentials(const struct restic_call *c, struct str line)
{
    enum { START_BYTES = 32 };
    for (size_t i = 0; i < CREDENTIALS; i++) {
        struct str start = credential(c, i);
        start.n = start.n < START_BYTES ? start.n : START_BYTES;
        const ptrdiff_t at = start.n ? str_find(line, start) : -1;
        line.n = at < 0 ? line.n : (size_t)at;
    }
    return line;
}

static void take_line(struct process *p, struct str line)
{
    struct restic_command *r = p->command;
    const struct restic_request request = restic_output_request(line);
    if (r->on_line && !r->on_line(r->ctx, line))
        p->is_dismissed = true;
    if (request.outcome)
        restic_progress_add_request(&p->progress, &request, clock_ms(CLOCK_MONOTONIC));
    if (request.outcome == RESTIC_REQUEST_HAS_RECOVERED) {
        if (str_starts(str_of(r->complaint), request.name))
            r->complaint[0] = 0;
    } else if (request.outcome && !str_ends(request.cause, STR("context canceled"))) {
        str_shorten_format(r->complaint, sizeof r->complaint, STR_FMT ": " STR_FMT,
                           STR_ARG(request.name),
                           STR_ARG(without_credentials(r->call, request.cause)));
    }
    if (request.outcome && request.outcome != RESTIC_REQUEST_HAS_FAILED)
        return;
    if (buf_len(&p->errors) < MAX_ERROR_BYTES / 2 || str_find(line, STR("Fatal: ")) >= 0)
        buf_printf(&p->errors, STR_FMT "\n", STR_ARG(line));
}

/* False if there is nothing to read now. */
static bool read_errors(struct process *p)
{
    char bytes[MAX_LINE_BYTES];
    const ssize_t n = fd_read(p->errors_fd, bytes, sizeof bytes);
    for (ssize_t i = 0; i < n; i++) {
        if (bytes[i] == '\n') {
            take_line(p, str_make(p->line, p->line_bytes));
            p->line_bytes = 0;
        } else if (p->line_bytes < sizeof p->line) {
            p->line[p->line_bytes++] = bytes[i];
        }
    }
    return n > 0;
}

/* The same. */
static bool read_listing(struct process *p)
{
    char bytes[PIPE_BYTES];
    const ssize_t n = fd_read(p->output_fd, bytes, sizeof bytes);
    if (n > 0)
        restic_listing_reader_feed(p->command->reader, str_make(bytes, (size_t)n));
    return n > 0;
}

bool restic_command_says(const struct restic_command *r, const char *words)
{
    return str_find(r->errors, str_of(words)) >= 0 || strstr(r->complaint, words);
}

/* restic 0.14 does not say that a request has recovered, so its last words must have the cause. */
static bool has_failed_to_write(const struct restic_command *r, int code)
{
    enum { COMPARED_BYTES = 20 };
    const char *cause = r->complaint;
    if (!str_starts(str_of(cause), STR("Save(")))
        return false;
    for (const char *next; (next = strstr(cause, ": ")) && next[strlen(": ")];)
        cause = next + strlen(": ");
    return code == E_TIMEOUT ||
           str_find(r->errors, str_make(cause, strnlen(cause, COMPARED_BYTES))) >= 0;
}

/* err has how it has ended. */
static int explain(const struct restic_command *r, struct err *err)
{
    const struct restic_call *c = r->call;
    const struct str why = without_credentials(c, restic_output_error(c->arena, r->errors));
    const int code = err->code == E_TIMEOUT ? E_TIMEOUT : E_IO;
    if (restic_command_says(r, "out of memory") || restic_command_says(r, "pthread_create") ||
        restic_command_says(r, "cannot allocate memory"))
        return err_set(err, E_NOMEM,
                       "restic needs more than %lld MiB: raise spec.volumes.memoryMiB",
                       (long long)memory_mib(c));
    if (restic_command_says(r, "wrong password"))
        return err_set(err, E_UNAUTHORIZED,
                       "wrong password: the node's Secret does not open the repository %s",
                       text(c, "secrets.directory"));
    if (has_failed_to_write(r, code))
        return err_set(err, code, "cannot write to the target, which may be full: %s",
                       r->complaint);
    if (code == E_TIMEOUT && r->complaint[0])
        return err_set(err, code, "restic %s has made no progress for %d s: %s", r->argv[1],
                       r->stuck_s, r->complaint);
    if (code == E_TIMEOUT)
        return err_set(err, code, "the target does not respond within %d s%s" STR_FMT, r->stuck_s,
                       why.n ? ": " : "", STR_ARG(why));
    if (why.n)
        return err_set(err, code, "restic %s: " STR_FMT, r->argv[1], STR_ARG(why));
    return -code;
}

/* ---- watching it ---- */

/* A kernel that does not count I/O gives no sign of a silent server. */
static struct restic_work work_of(const struct process *p)
{
    const struct restic_intercept *intercept = p->command->intercept;
    struct restic_work work = {.io_bytes = intercept ? intercept->bytes : 0};
    char path[32], counters[512];
    size_t n;
    clockid_t clock;
    STR_MUST_FORMAT(path, sizeof path, "%d/io", (int)p->pid);
    if (file_read(RESTIC_SANDBOX_PROC_FD, path, counters, sizeof counters, &n, NULL) < 0)
        return (struct restic_work){.cpu_ms = clock_ms(CLOCK_MONOTONIC)};
    for (struct str rest = str_make(counters, n), line, name; str_split(&rest, '\n', &line);) {
        int64_t bytes;
        if (str_split(&line, ':', &name) && line.n && str_to_i64(str_trim(line), &bytes) == 0 &&
            (str_is(name, "rchar") || str_is(name, "wchar") || str_is(name, "read_bytes")))
            work.io_bytes += bytes;
    }
    if (clock_getcpuclockid(p->pid, &clock) == 0)
        work.cpu_ms = clock_ms(clock);
    return work;
}

static bool disk_is_full(const struct restic_command *r)
{
    struct statvfs fs;
    return image_space_check(r->disk_fd, 0, NULL) < 0 ||
           (fstatvfs(r->disk_fd, &fs) == 0 &&
            (int64_t)(fs.f_bavail * fs.f_frsize) < r->call->keep_bytes);
}

/* Fails if restic must be ended. */
static int check(struct process *p, struct err *err)
{
    const int64_t now_ms = clock_ms(CLOCK_MONOTONIC);
    if (p->command->disk_fd >= 0 && disk_is_full(p->command))
        return err_set(err, E_NO_SPACE, "no space left on device");
    if (now_ms - p->measured_ms >= MEASURE_MS) {
        p->measured_ms = now_ms;
        restic_progress_add_work(&p->progress, work_of(p), now_ms);
    }
    if (restic_progress_is_stuck(&p->progress, now_ms))
        return err_set(err, E_TIMEOUT, "restic makes no progress");
    if (p->is_dismissed)
        return err_set(err, E_CORRUPT, "restic %s has found damage", p->command->argv[1]);
    return restic_watchdog_beat(p->command->call->watchdog, err);
}

static int watch(struct process *p, struct err *err)
{
    enum { EXIT, ERRORS, LISTING, CALLS, COUNT };
    struct pollfd fds[COUNT] = {[EXIT] = {p->pidfd, POLLIN, 0},
                                [ERRORS] = {p->errors_fd, POLLIN, 0},
                                [LISTING] = {p->command->reader ? p->output_fd : -1, POLLIN, 0},
                                [CALLS] = {p->listener_fd, POLLIN, 0}};
    int rc;
    while ((rc = check(p, err)) == 0) {
        if (poll(fds, COUNT, POLL_MS) <= 0)
            continue;
        if (fds[EXIT].revents)
            return subprocess_wait(p->pid, "restic", 0, err);
        if (fds[ERRORS].revents && !read_errors(p))
            fds[ERRORS].fd = -1;
        if (fds[LISTING].revents && !read_listing(p))
            fds[LISTING].fd = -1;
        if (fds[CALLS].revents & POLLIN)
            restic_intercept_serve(p->command->intercept, p->listener_fd);
    }
    if (rc != -E_NO_SPACE && !p->command->intercept && process_signal(p->pidfd, SIGINT) == 0)
        (void)!fd_wait_readable(p->pidfd, UNLOCK_MS);
    subprocess_kill(p->pid);
    return rc;
}

/* ---- running it ---- */

static bool prepare(const void *ctx)
{
    const struct process *p = ctx;
    if (p->socket_fd >= 0)
        restic_intercept_install(p->socket_fd);
    return chdir(TEMPORARY_DIR) == 0 && restic_sandbox_limit(memory_mib(p->command->call) * MIB);
}

static int start(struct process *p, struct err *err)
{
    struct restic_command *r = p->command;
    struct environment env = {0};
    int errors[2] = {-1, -1}, listing[2] = {-1, -1}, sockets[2] = {-1, -1};
    const bool opened =
        fd_pipe(FD_READER_NONBLOCKING, errors) == 0 &&
        (!r->reader || fd_pipe(FD_READER_NONBLOCKING, listing) == 0) &&
        (!r->intercept || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) == 0);
    CLEANUP_FD const int errors_writer = errors[1], listing_writer = listing[1],
                         receiver = sockets[0], sender = sockets[1];
    p->errors_fd = errors[0];
    p->socket_fd = sender;
    p->output_fd = /* in memory: the disk may be full */
        r->reader ? listing[0] : open("/output", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (!opened || p->output_fd < 0)
        return err_set_errno(err, "cannot create a file for the output of restic");
    set_environment(r->call, &env);
    if (r->call->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    const struct subprocess s = {
        .path = r->call->program,
        .argv = r->argv,
        .env = env.at,
        .streams = {SUBPROCESS_NULL, r->reader ? listing_writer : p->output_fd, errors_writer},
        .prepare = prepare,
        .ctx = p};
    const int rc = subprocess_start(&s, &p->pid, err);
    if (rc < 0)
        return rc;
    if (r->intercept)
        p->listener_fd = restic_intercept_accept(r->intercept, receiver);
    return process_pidfd(p->pid, &p->pidfd) < 0 ? err_set_errno(err, "cannot wait for restic") : 0;
}

static void process_close(struct process *p)
{
    path_close(&p->pidfd);
    path_close(&p->output_fd);
    path_close(&p->errors_fd);
    path_close(&p->listener_fd);
    buf_done(&p->errors);
}

static int run_once(struct restic_command *r, struct err *err)
{
    __attribute__((cleanup(process_close))) struct process p = {
        .command = r, .pidfd = -1, .output_fd = -1, .errors_fd = -1, .listener_fd = -1};
    struct arena *a = r->call->arena;
    r->output = r->errors = STR("");
    r->complaint[0] = 0;
    buf_init(&p.errors, MAX_ERROR_BYTES);
    restic_progress_init(&p.progress, r->stuck_s, clock_ms(CLOCK_MONOTONIC));
    int rc = restic_watchdog_beat(r->call->watchdog, err);
    if (rc < 0 || (rc = start(&p, err)) < 0)
        return rc;
    rc = watch(&p, err);
    while (rc >= 0 && (read_errors(&p) || (r->reader && read_listing(&p))))
        continue;
    r->errors = arena_str(a, buf_str(&p.errors));
    if (rc >= 0 && !r->reader &&
        fd_read_all(p.output_fd, RESTIC_MAX_OUTPUT_BYTES, a, &r->output, NULL) < 0)
        return err_set(err, E_LIMIT, "restic %s has printed more than %d MiB", r->argv[1],
                       RESTIC_MAX_OUTPUT_BYTES / MIB);
    if (rc > 0 || rc == -E_TIMEOUT || rc == -E_IO)
        (void)explain(r, err);
    return rc;
}

int restic_command_run(struct restic_command *r, struct err *err)
{
    struct restic_command unlock;
    const int rc = run_once(r, err);
    if (rc <= 0 || !restic_command_says(r, "repository is already locked"))
        return rc;
    const int unlocked = run_once(restic_command_init(&unlock, r->call, "unlock"), err);
    return unlocked ? -err->code : run_once(r, err);
}

int restic_command_must_run(struct restic_command *r, struct err *err)
{
    return restic_command_run(r, err) == 0 ? 0 : -err->code;
}

int restic_command_must_run_silently(struct restic_command *r, struct err *err)
{
    const int rc = restic_command_must_run(r, err);
    if (rc < 0 || !r->errors.n)
        return rc;
    err_set(err, E_IO, "restic %s has failed", r->argv[1]);
    return explain(r, err);
}

int restic_command_version(const struct restic_call *c, int64_t *ret_version, struct err *err)
{
    struct restic_command r;
    const int rc = restic_command_must_run(restic_command_init(&r, c, "version"), err);
    if (rc < 0)
        return rc;
    const int64_t version = restic_output_version(r.output);
    if (version < MIN_VERSION)
        return err_set(err, E_UNSUPPORTED, "%s is too old: install restic 0.14 or later",
                       c->program);
    *ret_version = version;
    return 0;
}
