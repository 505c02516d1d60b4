/* See restic.h. */
#include "machine/init/operations/restic.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "drivers/boot/system_image.h"
#include "drivers/restic/command.h"
#include "drivers/restic/sandbox.h"
#include "drivers/restic/supplement.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/local.h"
#include "drivers/volume/staging.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"
#include "lib/codec/restic_output.h"
#include "lib/codec/restic_snapshots.h"
#include "lib/ipc/operation.h"
#include "lib/ipc/outbound_client.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/image_confine.h"

#define DISK_DIR "volume-backups" /* in the mount point of a data disk */

enum { MAX_CA_BYTES = 4 * 1024 * 1024, MAX_HOST_NAME_BYTES = 64 };
enum { MAX_RESULT_BYTES = 4 * OPERATION_JSON_MAX_BYTES };
enum { ATTEMPT_BYTES = 8, MAX_PARTS = 256, MAX_RESTORES = 3 };

struct run {
    struct operation_call *call;
    struct arena *a;
    struct restic_call restic;
    struct restic_sandbox sandbox;
    struct restic_result result;
    restic_step_fn *step;
    struct restic_lane lane;
    struct local_volumes volumes;
    const struct action *action;
    int data_fd;
    int result_fd; /* the result of the watchdog's child, as JSON */
    bool keeps_cache;
};

static const char *text(const struct run *r, const char *path)
{
    return json_path_cstr(r->call->arguments, path);
}

static void run_close(struct run *r)
{
    path_close(&r->result_fd);
    path_close(&r->sandbox.exchange_fd);
    restic_lane_close(&r->lane, r->keeps_cache);
    path_close(&r->volumes.fd);
    path_close(&r->data_fd);
}

/* ---- what all steps need ---- */

static int find_program(struct run *r, struct err *err)
{
    static const char *const paths[] = {"/usr/local/bin/restic", "/usr/bin/restic"};
    if (r->call->appliance) {
        r->sandbox.system_dir = SYSTEM_DIR "/restic";
        r->sandbox.compressed_program = "/usr/bin/restic.zst";
        r->restic.program = RESTIC_SANDBOX_PROGRAM;
        return 0;
    }
    r->sandbox.system_dir = "";
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (access(r->restic.program = paths[i], X_OK) == 0)
            return 0;
    return err_set(err, E_NOT_FOUND,
                   "restic is not installed on this host: install version 0.14 or later as "
                   "/usr/bin/restic or /usr/local/bin/restic");
}

static int read_outbound(struct run *r, struct err *err)
{
    CLEANUP_BUF struct buf bytes;
    struct json *outbound = NULL;
    buf_init(&bytes, OUTBOUND_SETTINGS_BYTES);
    if (r->call->input_fd < 0)
        return 0;
    int rc = fd_read_to_buf(r->call->input_fd, &bytes, err);
    if (rc == 0)
        rc = json_parse(r->a, buf_str(&bytes), NULL, &outbound, err);
    r->restic.outbound = outbound;
    return rc < 0 ? err_wrap(err, rc, "the proxy settings") : 0;
}

/* Without credentials, restic would ask a cloud's metadata service for some. */
static int prepare_s3(struct run *r, struct err *err)
{
    CLEANUP_BUF struct buf pem;
    CLEANUP_FD int bundle = -1;
    buf_init(&pem, MAX_CA_BYTES);
    if (!text(r, "secrets.AWS_ACCESS_KEY_ID")[0] || !text(r, "secrets.AWS_SECRET_ACCESS_KEY")[0])
        return err_set(err, E_INVALID, "the S3 credentials are empty");
    int rc = read_outbound(r, err);
    buf_puts(&pem, text(r, "s3.ca"));
    if (rc == 0 && !text(r, "s3.ca")[0]) {
        buf_printf(&pem, "%s\n", json_path_cstr(r->restic.outbound, "ca"));
        if (file_open_authorities(&bundle) == 0)
            rc = fd_read_to_buf(bundle, &pem, err);
    }
    return rc < 0 ? rc
                  : file_write_atomic(r->sandbox.work_fd, RESTIC_CA_FILE, buf_str(&pem), 0600, err);
}

static int open_target(struct run *r, int *ret_fd, struct err *err)
{
    CLEANUP_FD int disk_fd = -1;
    const char *path = text(r, "hostPath");
    if (text(r, "diskPath")[0]) {
        const int rc = data_disk_dir_open(text(r, "diskPath"), &disk_fd, err);
        return rc < 0 ? rc : file_make_dir(disk_fd, "../" DISK_DIR, 0700, 0, ret_fd, err);
    }
    if (r->call->appliance)
        return err_set(err, E_UNSUPPORTED,
                       "spec.volumes.path is for Linux hosts: use spec.volumes.disk");
    if (path[0] != '/')
        return err_set(err, E_INVALID, "the target is no absolute path");
    const int rc = file_open_dir(FILE_HERE, path, ret_fd, err);
    return rc < 0 ? err_wrap(err, rc, "spec.volumes.path") : 0;
}

static bool is_same_disk(int fd, int other_fd)
{
    struct stat one, other;
    return fstat(fd, &one) == 0 && fstat(other_fd, &other) == 0 && one.st_dev == other.st_dev;
}

/* A backup into the bare mount point would succeed, and be lost with the volume. */
static bool looks_unmounted(const struct run *r, int target_fd, const char *repository)
{
    CLEANUP_FD int root_fd = -1;
    (void)!file_open_dir(FILE_HERE, "/", &root_fd, NULL);
    return json_path_bool(r->call->arguments, "hasBackups", false) && text(r, "hostPath")[0] &&
           !file_exists(target_fd, repository) &&
           (is_same_disk(target_fd, root_fd) || is_same_disk(target_fd, r->data_fd));
}

/* -E_GONE: the target is a directory that lacks the repository. */
static int open_repository(struct run *r, bool create, struct err *err)
{
    CLEANUP_FD int target_fd = -1;
    const char *name = text(r, "secrets.directory");
    if (names_dns1123_subdomain(str_of(name)) || !text(r, "secrets.password")[0])
        return err_set(err, E_INVALID, "the node's Secret has no valid directory and password");
    if (json_get(r->call->arguments, "s3"))
        return prepare_s3(r, err);
    const int rc = open_target(r, &target_fd, err);
    if (rc < 0)
        return rc;
    if (looks_unmounted(r, target_fd, name))
        return err_set(err, E_NOT_FOUND,
                       "the earlier backups are not in %.200s: mount its disk, or create the "
                       "directory %s there for a new repository",
                       text(r, "hostPath"), name);
    if (create)
        return file_make_dir(target_fd, name, 0700, (uid_t)-1, &r->sandbox.repository_fd, err);
    if (path_open_plain(target_fd, name, O_RDONLY | O_DIRECTORY, false,
                        &r->sandbox.repository_fd) == 0)
        return 0;
    if (errno == ENOENT)
        return err_set(err, E_GONE, "the target has no repository %s", name);
    return err_set_errno(err, "cannot open the repository %s in the target", name);
}

static int name_volume(struct run *r, struct err *err)
{
    if (names_dns1123_label(str_of(text(r, "namespace"))) ||
        names_dns1123_subdomain(str_of(text(r, "claim"))))
        return err_set(err, E_INVALID, "that is not the name of a claim");
    r->restic.path =
        restic_claim_path(r->a, str_of(text(r, "namespace")), str_of(text(r, "claim")));
    return r->restic.path ? 0 : err_set(err, E_NOMEM, "out of memory");
}

/* Only a directory that lies where the volumes of claims do. */
static int open_volume(struct run *r, const struct runtime_volume *v, int *ret_fd, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const int rc = local_volume_open_parent(&r->volumes, v->path, &parent_fd, err);
    return rc < 0 ? rc : local_volume_open(&r->volumes, v, ret_fd, err);
}

static int run_inside(const void *ctx, void *result, struct err *err)
{
    const struct run *r = ctx;
    return r->step(&r->restic, result, err);
}

static int run_step(struct run *r, restic_step_fn *step, struct err *err)
{
    if (r->a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (is_same_disk(r->sandbox.restores ? r->sandbox.disk_fd : r->sandbox.repository_fd,
                     r->data_fd))
        r->restic.keep_bytes = json_path_i64(r->call->arguments, "keepBytes", 0);
    r->step = step;
    const int rc =
        restic_sandbox_run(&r->sandbox, run_inside, r, &r->result, sizeof r->result, err);
    r->result.warning[sizeof r->result.warning - 1] = 0;
    return rc;
}

static void add_warning(struct run *r, const struct err *warning)
{
    if (warning->code)
        str_shorten_append(r->result.warning, sizeof r->result.warning, "%s%s",
                           r->result.warning[0] ? "; " : "", warning->text);
}

/* ---- the write lane ---- */

static int open_for_backups(struct run *r, struct err *err)
{
    const int rc = open_repository(r, true, err);
    return rc < 0 ? rc : run_step(r, restic_open, err);
}

static int check_run(const struct run *r, struct err *err)
{
    if (!text(r, "cluster")[0] || !text(r, "time")[0] ||
        names_dns1123_subdomain(str_of(text(r, "backup"))))
        return err_set(err, E_INVALID, "the job does not name its cluster, Backup and time");
    return 0;
}

static int back_up(struct run *r, struct err *err)
{
    const struct runtime_volume v = {.kind = RUNTIME_VOLUME_PATH, .path = text(r, "path")};
    struct restic_sandbox *s = &r->sandbox;
    struct err warning = {0};
    uint8_t attempt[ATTEMPT_BYTES];
    if (hex_decode(attempt, sizeof attempt, str_of(text(r, "attempt"))) < 0)
        return err_set(err, E_INVALID, "the job does not name its attempt");
    int rc = check_run(r, err);
    if (rc < 0 || (rc = name_volume(r, err)) < 0 || (rc = open_repository(r, false, err)) < 0 ||
        (rc = open_volume(r, &v, &s->volume_fd, err)) < 0)
        return rc;
    rc = restic_supplement_write(s->volume_fd, json_path_i64(r->call->arguments, "sizeBytes", 0),
                                 s->exchange_fd, r->restic.watchdog, &warning, err);
    if (rc < 0) /* the other claims of its pod get the same message */
        return err_wrap(err, rc, "the claim %s", text(r, "claim"));
    s->volume_at = r->restic.path;
    if ((rc = run_step(r, restic_backup, err)) < 0)
        return rc;
    add_warning(r, &warning);
    struct json *result = r->call->result;
    const char *id = r->result.snapshot;
    json_set_str(r->a, result, "snapshot", str_make(id, strnlen(id, sizeof r->result.snapshot)));
    json_set_i64(r->a, result, "sizeBytes", r->result.size_bytes);
    json_set_i64(r->a, result, "addedBytes", r->result.added_bytes);
    json_set_bool(r->a, result, "sameDisk", is_same_disk(s->repository_fd, s->volume_fd));
    return 0;
}

/* Without an ID, restic would tag every snapshot. */
static int commit(struct run *r, struct err *err)
{
    const struct json *ids = json_get(r->call->arguments, "snapshots"), *id = json_first(ids);
    while (id && restic_is_snapshot_id(json_str(id)))
        id = id->next;
    if (id || !json_count(ids) || json_count(ids) > RESTIC_MAX_IDS)
        return err_set(err, E_INVALID, "a commit needs the IDs of its snapshots");
    int rc = check_run(r, err);
    if (rc == 0)
        rc = open_repository(r, false, err);
    return rc < 0 ? rc : run_step(r, restic_commit, err);
}

static int expire(struct run *r, struct err *err)
{
    int rc = check_run(r, err);
    if (rc == 0)
        rc = open_repository(r, false, err);
    return rc < 0 ? rc : run_step(r, restic_expire, err);
}

/* The file that holds a repository's restic_result.unrepaired in decimal, unless that is 0. */
static const char *unrepaired_file(const struct run *r)
{
    const char *repository =
        arena_printf(r->a, "%s %s %s %s %s %s", text(r, "s3.endpoint"), text(r, "s3.bucket"),
                     text(r, "s3.prefix"), text(r, "diskPath"), text(r, "hostPath"),
                     text(r, "secrets.directory"));
    return arena_printf(r->a, "unrepaired-%016llx",
                        (unsigned long long)str_hash_stable(str_of(repository)));
}

static int verify(struct run *r, struct err *err)
{
    const int64_t part = json_path_i64(r->call->arguments, "part", 0),
                  parts = json_path_i64(r->call->arguments, "parts", 0);
    const char *file = unrepaired_file(r);
    char number[16];
    int64_t before = 0;
    size_t n;
    if (parts < 0 || parts > MAX_PARTS || (parts && (part < 1 || part > parts)))
        return err_set(err, E_INVALID, "the data has no such part");
    if (file && file_read(r->lane.top_fd, file, number, sizeof number, &n, NULL) == 0 &&
        str_to_i64(str_make(number, n), &before) == 0 && before > 0 && before <= MAX_PARTS)
        r->restic.unrepaired = (int)before;
    int rc = open_repository(r, false, err);
    if (rc < 0 || (rc = run_step(r, restic_verify, err)) < 0)
        return rc;
    json_set_bool(r->a, r->call->result, "damaged", r->result.damaged);
    STR_MUST_FORMAT(number, sizeof number, "%d", r->result.unrepaired);
    if (r->result.unrepaired)
        return file_write_atomic(r->lane.top_fd, file, str_of(number), 0600, err);
    if (file_exists(r->lane.top_fd, file) && file_remove(r->lane.top_fd, file) < 0)
        return err_set_errno(err, "cannot remove %s", file);
    return 0;
}

/* ---- the read lane ---- */

static int list(struct run *r, struct err *err)
{
    struct json *points = json_new(r->a, JSON_ARRAY);
    struct str bytes;
    int rc = name_volume(r, err);
    if (rc < 0 || ((rc = open_repository(r, false, err)) < 0 && rc != -E_GONE))
        return rc;
    if (rc == 0 && ((rc = run_step(r, restic_list, err)) < 0 ||
                    (rc = fd_read_all(r->sandbox.exchange_fd, RESTIC_POINTS_MAX_BYTES, r->a, &bytes,
                                      err)) < 0 ||
                    (rc = json_parse(r->a, bytes, NULL, &points, err)) < 0))
        return rc;
    json_set(r->a, r->call->result, "points", points);
    return 0;
}

static int open_staging(struct run *r, const char *part, struct err *err)
{
    const struct json *arguments = r->call->arguments;
    const struct runtime_volume v = {
        .kind = RUNTIME_VOLUME_PATH,
        .path = text(r, "path"),
        .make = json_path_bool(arguments, "make", false),
        .size_limit_bytes = json_path_i64(arguments, "sizeBytes", 0),
        .encryption = (enum runtime_encryption)json_path_i64(arguments, "encryption", 0)};
    CLEANUP_FD int parent_fd = -1;
    const char *slash = strrchr(part, '/');
    r->restic.watchdog->is_paused = true; /* it removes the files of an earlier attempt */
    int rc = volume_staging_open(&r->volumes, &v, part, &r->sandbox.volume_fd, err);
    r->restic.watchdog->is_paused = false;
    if (rc < 0 || (rc = local_volume_open_parent(&r->volumes, v.path, &parent_fd, err)) < 0)
        return rc;
    if (path_open_in(parent_fd, ".", O_TMPFILE | O_WRONLY, 0, &r->sandbox.disk_fd) < 0)
        return err_set_errno(err, "cannot create a file beside the volume");
    r->sandbox.restores = true;
    r->sandbox.volume_at = arena_printf(r->a, RESTIC_TARGET "%s/%.*s", r->restic.path,
                                        slash ? (int)(slash - part) : 0, part);
    return 0;
}

/* A restore holds no lock, so a prune can move its data, as one of another node does. */
static int stage(struct run *r, const char *part, struct err *err)
{
    for (int attempt = 1;; attempt++) {
        int rc = open_staging(r, part, err);
        if (rc < 0 || (rc = run_step(r, restic_restore, err)) == 0 || !r->result.was_pruned)
            return rc;
        if (attempt == MAX_RESTORES)
            return err_wrap(err, rc, "the repository was pruned during each of %d attempts",
                            attempt);
        path_close(&r->sandbox.volume_fd);
        path_close(&r->sandbox.disk_fd);
    }
}

/* The supplement comes from the repository. A directory's descriptor would lead out of the root. */
static int confine_to_staging(const struct run *r, struct err *err)
{
    const struct restic_sandbox *s = &r->sandbox;
    const int kept[] = {s->volume_fd, s->exchange_fd, s->lock_fd, r->result_fd};
    if (process_close_others(STDERR_FILENO + 1, kept, sizeof kept / sizeof kept[0]) < 0)
        return err_set_errno(err, "cannot close descriptors");
    return image_confine_files(s->volume_fd, &setup_attribute_rights, err);
}

static int restore(struct run *r, struct err *err)
{
    const struct restic_sandbox *s = &r->sandbox;
    const char *part = text(r, "part");
    struct err warning = {0};
    if (!restic_is_snapshot_id(str_of(text(r, "snapshot"))))
        return err_set(err, E_INVALID, "a restore needs the ID of its snapshot");
    int rc = name_volume(r, err);
    if (rc < 0 || (rc = restic_lane_announce_restore(&r->lane, err)) < 0 ||
        (rc = open_repository(r, false, err)) < 0 || (rc = stage(r, part, err)) < 0)
        return rc;
    r->restic.watchdog->is_paused = true;
    if ((rc = confine_to_staging(r, err)) < 0 ||
        (rc = restic_supplement_apply(s->exchange_fd, s->volume_fd, part, &warning, err)) < 0)
        return rc;
    add_warning(r, &warning);
    return syncfs(s->volume_fd) < 0 ? err_set_errno(err, "cannot write to the disk") : 0;
}

/* ---- actions ---- */

static const struct action {
    const char *name;
    int (*run)(struct run *r, struct err *err);
    enum restic_lane_id lane;
    enum {
        CACHE_KEPT,
        CACHE_LAST_USE, /* it ends a run of backups */
        CACHE_UNUSED,   /* it could have an intact copy of a damaged file */
    } cache;
} actions[] = {
    {"open", open_for_backups, RESTIC_LANE_WRITE, CACHE_KEPT},
    {"backup", back_up, RESTIC_LANE_WRITE, CACHE_KEPT},
    {"commit", commit, RESTIC_LANE_WRITE, CACHE_KEPT},
    {"expire", expire, RESTIC_LANE_WRITE, CACHE_LAST_USE},
    {"verify", verify, RESTIC_LANE_WRITE, CACHE_UNUSED},
    {"list", list, RESTIC_LANE_READ, CACHE_KEPT},
    {"restore", restore, RESTIC_LANE_READ, CACHE_KEPT},
};

/* In the watchdog's child, whose descriptors are closed when it exits. */
static int run_action(void *ctx, struct restic_watchdog *watchdog, struct err *err)
{
    struct run *r = ctx;
    CLEANUP_BUF struct buf out;
    buf_init(&out, MAX_RESULT_BYTES);
    r->restic.watchdog = watchdog;
    const int rc = r->action->run(r, err);
    if (rc < 0)
        return rc;
    if (r->result.warning[0])
        json_set_cstr(r->a, r->call->result, "warning", r->result.warning);
    json_write(&out, r->call->result);
    return out.failed || r->a->failed ? err_set(err, E_NOMEM, "out of memory")
                                      : fd_write_all(r->result_fd, buf_str(&out), err);
}

static int perform(struct run *r, const struct action *action, struct err *err)
{
    struct restic_sandbox *s = &r->sandbox;
    /* The locks of a cluster's predecessor, which may still run, are not this node's. */
    const char *host = arena_printf(r->a, "%s-%s", text(r, "cluster"), text(r, "node"));
    if (!host || !r->volumes.path ||
        !(s->host_name = arena_strndup(r->a, host, strnlen(host, MAX_HOST_NAME_BYTES))))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = find_program(r, err);
    if (rc < 0 || (rc = file_open_dir(r->data_fd, "volumes", &r->volumes.fd, err)) < 0 ||
        (rc = restic_lane_open(&r->lane, r->data_fd, action->lane, err)) < 0 ||
        (rc = restic_lane_enter(&r->lane, action->cache != CACHE_UNUSED, err)) < 0 ||
        (rc = restic_lane_occupy(&r->lane, err)) < 0)
        return rc;
    if ((s->exchange_fd = memfd_create("restic", MFD_CLOEXEC)) < 0 ||
        (r->result_fd = memfd_create("result", MFD_CLOEXEC)) < 0)
        return err_set_errno(err, "cannot create a file in memory");
    s->work_fd = r->lane.work_fd;
    s->lock_fd = r->lane.lock_fd;
    r->action = action;
    if ((rc = restic_watchdog_run(run_action, r, RESTIC_STUCK_S, err)) < 0 ||
        (rc = operation_read_json(r->a, r->result_fd, &r->call->result, err)) < 0)
        return rc;
    r->keeps_cache = action->cache == CACHE_KEPT;
    return 0;
}

/* Closing the lane removes its cache, unless the next step has entered it first. */
static int stop(struct run *r, struct err *err)
{
    const bool reads = cstr_eq(text(r, "lane"), "read");
    if (!reads && !cstr_eq(text(r, "lane"), "write"))
        return err_set(err, E_INVALID, "no such lane");
    int rc =
        restic_lane_open(&r->lane, r->data_fd, reads ? RESTIC_LANE_READ : RESTIC_LANE_WRITE, err);
    if (rc < 0 || (rc = restic_lane_stop(&r->lane, err)) < 0)
        return rc;
    (void)!restic_lane_enter(&r->lane, false, NULL);
    return 0;
}

int operation_restic(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(run_close))) struct run r = {
        .call = call,
        .a = call->arena,
        .restic = {.arena = call->arena, .job = call->arguments},
        .sandbox = {.exchange_fd = -1, .repository_fd = -1, .volume_fd = -1, .disk_fd = -1},
        .lane = RESTIC_LANE_CLOSED,
        .volumes = {.fd = -1, .path = arena_printf(call->arena, "%s/volumes", call->data_dir)},
        .data_fd = -1,
        .result_fd = -1};
    const int rc = file_open_dir(FILE_HERE, call->data_dir, &r.data_fd, err);
    if (rc < 0 || cstr_eq(text(&r, "action"), "stop"))
        return rc < 0 ? rc : stop(&r, err);
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++)
        if (cstr_eq(text(&r, "action"), actions[i].name))
            return perform(&r, &actions[i], err);
    return err_set(err, E_INVALID, "no such action");
}
