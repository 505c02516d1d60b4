/* See restic.h. */
#include "drivers/restic/restic.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/image/space.h"
#include "drivers/restic/sandbox.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/restic_output.h"
#include "lib/codec/restic_snapshots.h"
#include "lib/codec/time.h"

enum {
    MIB = 1024 * 1024,
    MAX_SNAPSHOTS = 1000, /* in one command; the next backup forgets more */
    MAX_WORDS = MAX_SNAPSHOTS + 24,
    MAX_OUTPUT_BYTES = 8 * MIB,
    MAX_ERROR_BYTES = 64 * 1024,
    OPEN_TIMEOUT_S = 60, /* restic itself retries for 15 minutes */
    SPACE_POLL_US = 20 * 1000,
    EXIT_INCOMPLETE = 3,
    MIN_VERSION = 14,
    SPARSE_VERSION = 15,
};

struct words {
    const char *at[MAX_WORDS + 1];
    size_t count;
};

struct command {
    const struct restic_call *call;
    struct words argv;
    int timeout_s;
    int disk_fd;               /* of a disk that it must not fill; 0: none */
    struct str output, errors; /* what it has printed */
};

static void add(struct words *w, const char *word)
{
    ASSERT(w->count < MAX_WORDS);
    w->at[w->count++] = word ? word : "";
}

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

/* ---- one run ---- */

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

static void set_environment(const struct restic_call *c, struct words *env)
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
    add(env, "RESTIC_CACHE_DIR=" RESTIC_SANDBOX_WORK "/cache");
    add(env, "TMPDIR=" RESTIC_SANDBOX_WORK);
    add(env, "TZ=UTC");
    add(env, "GODEBUG=netdns=go");
    add(env, "GOMAXPROCS=2");
    add(env, "GOGC=20");
}

static struct command *command(const struct restic_call *c, struct command *r, const char *name)
{
    *r = (struct command){.call = c};
    add(&r->argv, "restic");
    add(&r->argv, name);
    add(&r->argv, "--quiet");
    if (json_get(c->job, "s3")) {
        add(&r->argv, join(c, "--option=s3.region=", text(c, "s3.region")));
        add(&r->argv, join(c, "--option=s3.bucket-lookup=",
                           cstr_eq(text(c, "s3.addressing"), "VirtualHost") ? "dns" : "path"));
    }
    return r;
}

static struct str read_start(struct arena *a, int fd, off_t max_bytes)
{
    const off_t end = lseek(fd, 0, SEEK_END), size = end < max_bytes ? end : max_bytes;
    char *bytes = size > 0 ? arena_alloc(a, (size_t)size) : NULL;
    const ssize_t n = bytes ? pread(fd, bytes, (size_t)size, 0) : 0;
    return n > 0 ? str_make(bytes, (size_t)n) : STR("");
}

static bool says(const struct command *r, const char *words)
{
    return str_find(r->errors, str_of(words)) >= 0;
}

/* A server may quote the request, so the message ends before any credential. */
static void explain(const struct command *r, struct err *err)
{
    const struct restic_call *c = r->call;
    struct str why = restic_output_error(c->arena, r->errors);
    for (size_t i = 0; i < CREDENTIALS; i++) {
        const ptrdiff_t at = credential(c, i).n ? str_find(why, credential(c, i)) : -1;
        why.n = at < 0 ? why.n : (size_t)at;
    }
    if (says(r, "out of memory") || says(r, "cannot allocate memory") || says(r, "pthread_create"))
        err_set(err, E_NOMEM, "restic needs more than %lld MiB: raise spec.volumes.memoryMiB",
                (long long)memory_mib(c));
    else if (says(r, "wrong password"))
        err_set(err, E_UNAUTHORIZED,
                "wrong password: the node's Secret does not open the repository %s",
                text(c, "secrets.directory"));
    else if (says(r, "Is there a repository") && cstr_eq(r->argv.at[1], "snapshots"))
        err_set(err, E_NOT_FOUND,
                "the target has no backups of that node, or denies access: " STR_FMT, STR_ARG(why));
    else if (why.n)
        err_set(err, E_IO, "restic %s: " STR_FMT, r->argv.at[1], STR_ARG(why));
    else if (err->code == E_TIMEOUT)
        err_set(err, E_TIMEOUT, "the target does not respond within %d s", r->timeout_s);
}

static bool limit(const void *ctx)
{
    return restic_sandbox_limit(memory_mib(ctx) * MIB);
}

static bool ends_before_disk_is_full(const struct command *r, pid_t pid)
{
    siginfo_t info = {0};
    struct statvfs fs;
    while (waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && !info.si_pid) {
        if (image_space_check(r->disk_fd, 0, NULL) < 0 ||
            (fstatvfs(r->disk_fd, &fs) == 0 &&
             (int64_t)(fs.f_bavail * fs.f_frsize) < r->call->keep_bytes))
            return false;
        usleep(SPACE_POLL_US);
    }
    return true;
}

/* The exit status, or -E_*. */
static int run(struct command *r, struct err *err)
{
    const struct restic_call *c = r->call;
    const int flags = O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC;
    CLEANUP_FD const int output =
        open("/output", flags, 0600); /* in memory: the disk may be full */
    CLEANUP_FD const int errors = open("/errors", flags, 0600);
    struct words env = {0};
    pid_t pid;
    if (output < 0 || errors < 0)
        return err_set_errno(err, "cannot create a file for the output of restic");
    set_environment(c, &env);
    if (c->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    const struct subprocess s = {.path = c->program,
                                 .argv = r->argv.at,
                                 .env = env.at,
                                 .streams = {SUBPROCESS_NULL, output, errors},
                                 .prepare = limit,
                                 .ctx = c};
    int rc = subprocess_start(&s, &pid, err);
    if (rc < 0)
        return rc;
    if (r->disk_fd > 0 && !ends_before_disk_is_full(r, pid)) {
        subprocess_kill(pid);
        return err_set(err, E_NO_SPACE, "no space left on device");
    }
    rc = subprocess_wait(pid, "restic", r->timeout_s, err);
    r->output = read_start(c->arena, output, MAX_OUTPUT_BYTES);
    r->errors = read_start(c->arena, errors, MAX_ERROR_BYTES);
    if (rc != 0)
        explain(r, err);
    return rc;
}

static int must_run(struct command *r, struct err *err)
{
    return run(r, err) == 0 ? 0 : -E_IO;
}

static int check_version(const struct restic_call *c, int64_t *ret_version, struct err *err)
{
    struct command r = {.call = c, .argv = {{"restic", "version"}, 2}};
    const int rc = must_run(&r, err);
    *ret_version = restic_output_version(r.output);
    if (rc == 0 && *ret_version < MIN_VERSION)
        return err_set(err, E_UNSUPPORTED, "%s is too old: install restic 0.14 or later",
                       c->program);
    return rc;
}

static int list_snapshots(struct command *r, const char *filter, struct json **ret_snapshots,
                          struct err *err)
{
    add(&r->argv, "--json");
    add(&r->argv, "--no-lock");
    add(&r->argv, filter);
    const int rc = must_run(r, err);
    if (rc == 0 &&
        json_parse(r->call->arena, r->output, &json_options_trusted, ret_snapshots, NULL) < 0)
        return err_set(err, E_LIMIT, "restic's list of snapshots is malformed, or above %d MiB",
                       MAX_OUTPUT_BYTES / MIB);
    return rc;
}

static void add_snapshots(struct command *r, const struct json *ids)
{
    size_t count = 0;
    for (const struct json *id = json_first(ids); id && count++ < MAX_SNAPSHOTS; id = id->next)
        add(&r->argv, json_cstr(id));
}

static void remove_temporary_files_in(int parent_fd, const char *name)
{
    DIR *dir = path_open_dir(parent_fd, name);
    for (const char *entry; dir && (entry = path_next_name(dir));)
        if (strstr(entry, "-tmp-"))
            (void)unlinkat(dirfd(dir), entry, 0);
    if (dir)
        closedir(dir);
}

/* A killed run leaves half a pack in a directory's repository, which `prune` ignores. */
static void remove_partial_packs(void)
{
    CLEANUP_FD const int fd = open(RESTIC_SANDBOX_REPOSITORY, O_RDONLY | O_CLOEXEC);
    DIR *data = fd < 0 ? NULL : path_open_dir(fd, "data");
    for (const char *entry; data && (entry = path_next_name(data));)
        remove_temporary_files_in(dirfd(data), entry);
    if (data)
        closedir(data);
}

/* ---- steps ---- */

int restic_open(const void *ctx, void *result, struct err *err)
{
    struct command r;
    int64_t version;
    (void)result;
    int rc = check_version(ctx, &version, err);
    if (rc < 0)
        return rc;
    remove_partial_packs();
    command(ctx, &r, "unlock")->timeout_s = OPEN_TIMEOUT_S;
    if ((rc = run(&r, err)) <= 0 || !says(&r, "Is there a repository"))
        return rc == 0 ? 0 : -E_IO;
    command(ctx, &r, "init")->timeout_s = OPEN_TIMEOUT_S;
    return must_run(&r, err);
}

/* The volumes of a pod are of one moment, however long restic takes to get to each. */
static const char *time_option(const struct restic_call *c, int64_t time_s)
{
    char time[TIME_TEXT];
    time_format((time_s & UINT32_MAX) * 1000000, time);
    return arena_printf(c->arena, "--time=%.10s %.8s", time, time + sizeof "YYYY-MM-DD");
}

static int forget_expired(const struct restic_call *c, int64_t keep, struct err *err)
{
    struct command r;
    struct json *snapshots = NULL;
    const int rc =
        list_snapshots(command(c, &r, "snapshots"),
                       join(c, "--tag=" RESTIC_TAG_CLUSTER, text(c, "cluster")), &snapshots, err);
    if (rc < 0)
        return rc;
    const struct json *ids = restic_snapshots_expired(
        c->arena, snapshots, str_of(text(c, "cluster")), str_of(text(c, "backup")), keep);
    if (!json_count(ids))
        return ids ? 0 : err_set(err, E_NOMEM, "out of memory");
    add(&command(c, &r, "forget")->argv, "--prune");
    add_snapshots(&r, ids);
    return must_run(&r, err);
}

/* Frees what the run has written, and what a lowered `keep` no longer needs. */
static int fail_on_full_target(const struct restic_call *c, struct err *err)
{
    const int64_t keep = json_path_i64(c->job, "keep", 0);
    struct err why = {0};
    struct command r;
    remove_partial_packs();
    int rc = must_run(command(c, &r, "unlock"), &why);
    add(&command(c, &r, "prune")->argv, "--max-repack-size=0");
    if (rc == 0 && (rc = must_run(&r, &why)) == 0 && keep > 0)
        rc = forget_expired(c, keep, &why);
    return err_set(err, E_NO_SPACE,
                   "no space left on device: lower `keep`, or free space on the target%s%s",
                   rc < 0 ? ". Cleaning it up has failed: " : "", rc < 0 ? why.text : "");
}

int restic_backup(const void *ctx, void *result, struct err *err)
{
    const struct restic_call *c = ctx;
    CLEANUP_FD const int target_fd = open(RESTIC_SANDBOX_REPOSITORY, O_RDONLY | O_CLOEXEC);
    struct restic_result *out = result;
    struct command r;
    command(c, &r, "backup")->disk_fd = target_fd; /* -1 for S3 */
    add(&r.argv, "--json");
    add(&r.argv,
        join(c, "--tag=" RESTIC_TAG_UNFINISHED "," RESTIC_TAG_CLUSTER, text(c, "cluster")));
    add(&r.argv, join(c, "--tag=" RESTIC_TAG_VOLUME, text(c, "volume")));
    if (!json_path_bool(c->job, "live", false))
        add(&r.argv, time_option(c, json_path_i64(c->job, "copiedSeconds", 0)));
    add(&r.argv, c->path);
    const int rc = run(&r, err);
    if (rc == -E_NO_SPACE || (rc != 0 && target_fd >= 0 && says(&r, "no space left on device")))
        return fail_on_full_target(c, err);
    if (rc == EXIT_INCOMPLETE && json_path_bool(c->job, "live", false)) /* files come and go */
        str_shorten_format(out->warning, sizeof out->warning, "some files are missing: %s",
                           err->text);
    else if (rc != 0)
        return -E_IO;
    const struct json *summary = restic_output_summary(c->arena, r.output);
    const struct str id = json_path_str(summary, "snapshot_id");
    if (!summary)
        return err_set(err, E_IO, "restic backup has not named its snapshot");
    memcpy(out->snapshot, id.p, id.n);
    out->size_bytes = json_path_i64(summary, "total_bytes_processed", 0);
    out->added_bytes = json_path_i64(summary, "data_added", 0);
    return 0;
}

int restic_commit(const void *ctx, void *result, struct err *err)
{
    const struct restic_call *c = ctx;
    const int64_t keep = json_path_i64(c->job, "keep", 0);
    struct restic_result *out = result;
    struct command r;
    add(&command(c, &r, "tag")->argv, "--remove=" RESTIC_TAG_UNFINISHED);
    add(&r.argv, join(c, "--add=" RESTIC_TAG_BACKUP, text(c, "backup")));
    add(&r.argv, join(c, "--add=" RESTIC_TAG_TIME, text(c, "time")));
    if (json_path_bool(c->job, "incomplete", false))
        add(&r.argv, "--add=" RESTIC_TAG_INCOMPLETE);
    if (json_path_bool(c->job, "retry", false))
        add(&r.argv, "--add=" RESTIC_TAG_RETRY);
    add_snapshots(&r, json_get(c->job, "snapshots"));
    const int rc = must_run(&r, err);
    if (rc == 0 && r.errors.n) { /* it only warns of a snapshot that it could not change */
        explain(&r, err);
        return -E_IO;
    }
    if (rc == 0 && keep > 0 && json_path_bool(c->job, "forget", false) &&
        forget_expired(c, keep, err) < 0)
        str_shorten_format(out->warning, sizeof out->warning,
                           "old backups could not be deleted: %s", err->text);
    return rc;
}

/* A pattern that matches only that path. */
static const char *include(const struct restic_call *c, const char *part)
{
    char *escaped = arena_zalloc(c->arena, 2 * strlen(part) + 1), *to = escaped;
    for (; to && *part; *to++ = *part++)
        if (strchr("*?[]\\", *part))
            *to++ = '\\';
    return escaped ? arena_printf(c->arena, "--include=%s/%s", c->path, escaped) : NULL;
}

int restic_restore(const void *ctx, void *result, struct err *err)
{
    const struct restic_call *c = ctx;
    struct restic_result *out = result;
    const struct json *snapshot;
    struct json *snapshots = NULL;
    struct command r;
    int64_t version;
    int rc = check_version(c, &version, err);
    command(c, &r, "snapshots")->timeout_s = 10 * OPEN_TIMEOUT_S;
    if (rc < 0 || (rc = list_snapshots(&r, join(c, "--path=", c->path), &snapshots, err)) < 0)
        return rc;
    snapshot = restic_snapshots_get(snapshots, str_of(c->path), str_of(text(c, "snapshot")));
    if (!snapshot)
        return err_set(err, E_NOT_FOUND, "the repository no longer has that snapshot");
    command(c, &r, "restore")->disk_fd = RESTIC_SANDBOX_DISK_FD;
    add(&r.argv, "--no-lock");
    add(&r.argv, "--target=" RESTIC_TARGET);
    if (version >= SPARSE_VERSION)
        add(&r.argv, "--sparse");
    if (text(c, "part")[0])
        add(&r.argv, include(c, text(c, "part")));
    add(&r.argv, json_path_cstr(snapshot, "id"));
    char taken[TIME_TEXT];
    time_format(time_text_ms(json_path_str(snapshot, "time"), 0) * 1000, taken);
    STR_MUST_COPY(out->time, sizeof out->time, str_of(taken));
    rc = run(&r, err);
    if (rc == -E_NO_SPACE)
        return err_wrap(err, rc, "the files must fit beside the volume, so free space on its disk");
    return rc == 0 ? 0 : -E_IO;
}
