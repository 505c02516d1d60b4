/* See restic.h. */
#include "machine/init/operations/restic.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "drivers/boot/system_image.h"
#include "drivers/restic/restic.h"
#include "drivers/restic/sandbox.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/local.h"
#include "drivers/volume/staging.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/codec/names.h"
#include "lib/codec/restic_output.h"
#include "lib/ipc/outbound_client.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define WORK_DIR "restic"         /* in the data directory, while a step runs */
#define DISK_DIR "volume-backups" /* in the mount point of a data disk */

enum { MAX_CA_BYTES = 4 * 1024 * 1024, MAX_HOST_NAME_BYTES = 64 };

struct run {
    struct operation_call *call;
    struct arena *a;
    struct restic_call restic;
    struct restic_sandbox sandbox;
    struct restic_result result;
    struct local_volumes volumes; /* their directory is locked */
    int data_fd;
};

static const char *text(const struct run *r, const char *path)
{
    return json_path_cstr(r->call->arguments, path);
}

static void run_close(struct run *r)
{
    path_close(&r->sandbox.repository_fd);
    path_close(&r->sandbox.volume_fd);
    path_close(&r->sandbox.disk_fd);
    path_close(&r->sandbox.work_fd);
    if (r->sandbox.work_fd >= 0 && path_remove_tree(r->data_fd, WORK_DIR) < 0)
        log_warn("cannot remove the temporary files of restic");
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

/* A step outlives a restart of the process that requested it. */
static int open_work_dir(struct run *r, struct err *err)
{
    int rc = file_open_dir(FILE_HERE, r->call->data_dir, &r->data_fd, err);
    if (rc < 0 || (rc = file_open_dir(r->data_fd, "volumes", &r->volumes.fd, err)) < 0)
        return rc;
    if (flock(r->volumes.fd, LOCK_EX | LOCK_NB) < 0)
        return err_set(err, E_BUSY, "an earlier run of restic has not ended yet");
    if (path_remove_tree(r->data_fd, WORK_DIR) < 0)
        return err_set_errno(err, "cannot remove the temporary files of restic");
    return file_make_dir(r->data_fd, WORK_DIR, 0700, 0, &r->sandbox.work_fd, err);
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
    bool has_backups = false;
    for (const struct json *c = json_first(json_get(r->call->arguments, "claims")); c; c = c->next)
        has_backups |= json_get(c, "time") != NULL;
    return has_backups && text(r, "hostPath")[0] && !file_exists(target_fd, repository) &&
           (is_same_disk(target_fd, root_fd) || is_same_disk(target_fd, r->data_fd));
}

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
    if (create && looks_unmounted(r, target_fd, name))
        return err_set(err, E_NOT_FOUND,
                       "the earlier backups are not in %.200s: mount its disk, or create the "
                       "directory %s there for a new repository",
                       text(r, "hostPath"), name);
    if (create)
        return file_make_dir(target_fd, name, 0700, (uid_t)-1, &r->sandbox.repository_fd, err);
    if (path_open_plain(target_fd, name, O_RDONLY | O_DIRECTORY, false, &r->sandbox.repository_fd) <
        0)
        return err_set_errno(err, "cannot open the repository %s in the target", name);
    return 0;
}

static int name_volume(struct run *r, struct err *err)
{
    if (names_dns1123_label(str_of(text(r, "namespace"))) ||
        names_dns1123_subdomain(str_of(text(r, "claim"))))
        return err_set(err, E_INVALID, "that is not the name of a claim");
    r->restic.path = arena_printf(r->a, "/volumes/%s/%s", text(r, "namespace"), text(r, "claim"));
    return r->restic.path ? 0 : err_set(err, E_NOMEM, "out of memory");
}

/* Only a directory that lies where the volumes of claims do. */
static int open_volume(struct run *r, const struct runtime_volume *v, int *ret_fd, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const int rc = local_volume_open_parent(&r->volumes, v->path, &parent_fd, err);
    return rc < 0 ? rc : local_volume_open(&r->volumes, v, ret_fd, err);
}

static int run_step(struct run *r, int (*step)(const void *, void *, struct err *), struct err *err)
{
    if (r->a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (is_same_disk(r->sandbox.restores ? r->sandbox.disk_fd : r->sandbox.repository_fd,
                     r->data_fd))
        r->restic.keep_bytes = json_path_i64(r->call->arguments, "keepBytes", 0);
    return restic_sandbox_run(&r->sandbox, step, &r->restic, &r->result, sizeof r->result, err);
}

/* ---- steps ---- */

static int back_up(struct run *r, struct err *err)
{
    const struct runtime_volume v = {.kind = RUNTIME_VOLUME_PATH, .path = text(r, "path")};
    int rc = name_volume(r, err);
    if (rc < 0 || (rc = open_volume(r, &v, &r->sandbox.volume_fd, err)) < 0)
        return rc;
    r->sandbox.volume_at = r->restic.path;
    json_set_bool(r->a, r->call->result, "sameDisk",
                  is_same_disk(r->sandbox.repository_fd, r->sandbox.volume_fd));
    return run_step(r, restic_backup, err);
}

/* Without an ID, restic would tag every snapshot. */
static int commit(struct run *r, struct err *err)
{
    const struct json *ids = json_get(r->call->arguments, "snapshots"), *id = json_first(ids);
    while (id && restic_is_snapshot_id(json_str(id)))
        id = id->next;
    if (id || !json_count(ids) || !text(r, "cluster")[0])
        return err_set(err, E_INVALID, "a commit needs snapshots and a cluster");
    return run_step(r, restic_commit, err);
}

static int restore_into(struct run *r, struct str directory, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    int rc = local_volume_open_parent(&r->volumes, text(r, "path"), &parent_fd, err);
    if (rc < 0)
        return rc;
    if (path_open_in(parent_fd, ".", O_TMPFILE | O_WRONLY, 0, &r->sandbox.disk_fd) < 0)
        return err_set_errno(err, "cannot create a file beside the volume");
    r->sandbox.restores = true;
    r->sandbox.volume_at =
        arena_printf(r->a, RESTIC_TARGET "%s/" STR_FMT, r->restic.path, STR_ARG(directory));
    rc = run_step(r, restic_restore, err);
    return rc == 0 && syncfs(r->sandbox.volume_fd) < 0
               ? err_set_errno(err, "cannot write to the disk")
               : rc;
}

static int restore(struct run *r, struct err *err)
{
    const struct json *arguments = r->call->arguments;
    const struct runtime_volume v = {
        .kind = RUNTIME_VOLUME_PATH,
        .path = text(r, "path"),
        .make = json_path_bool(arguments, "make", false),
        .size_limit_bytes = json_path_i64(arguments, "sizeBytes", 0),
        .encryption = (enum runtime_encryption)json_path_i64(arguments, "encryption", 0)};
    const char *part = text(r, "part"), *slash = strrchr(part, '/');
    int rc = name_volume(r, err);
    if (rc < 0 || (rc = volume_staging_open(&r->volumes, &v, part, &r->sandbox.volume_fd, err)) < 0)
        return rc;
    return restore_into(r, str_make(part, slash ? (size_t)(slash - part) : 0), err);
}

static void put_text(struct run *r, const char *name, const char *bytes, size_t size)
{
    const struct str value = str_make(bytes, strnlen(bytes, size));
    if (value.n)
        json_set_str(r->a, r->call->result, name, value);
}

int operation_restic(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(run_close))) struct run r = {
        .call = call,
        .a = call->arena,
        .restic = {.arena = call->arena, .job = call->arguments},
        .sandbox = {.work_fd = -1, .repository_fd = -1, .volume_fd = -1, .disk_fd = -1},
        .volumes = {.fd = -1, .path = arena_printf(call->arena, "%s/volumes", call->data_dir)},
        .data_fd = -1};
    const char *action = text(&r, "action");
    /* The locks of a cluster's predecessor, which may still run, are not this node's. */
    const char *host = arena_printf(r.a, "%s-%s", text(&r, "cluster"), text(&r, "node"));
    if (!host || !r.volumes.path ||
        !(r.sandbox.host_name = arena_strndup(r.a, host, strnlen(host, MAX_HOST_NAME_BYTES))))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = find_program(&r, err);
    if (rc < 0 || (rc = open_work_dir(&r, err)) < 0 ||
        (rc = open_repository(&r, cstr_eq(action, "open"), err)) < 0)
        return rc;
    rc = cstr_eq(action, "open")      ? run_step(&r, restic_open, err)
         : cstr_eq(action, "backup")  ? back_up(&r, err)
         : cstr_eq(action, "commit")  ? commit(&r, err)
         : cstr_eq(action, "restore") ? restore(&r, err)
                                      : err_set(err, E_INVALID, "no such action");
    put_text(&r, "snapshot", r.result.snapshot, sizeof r.result.snapshot);
    put_text(&r, "time", r.result.time, sizeof r.result.time);
    put_text(&r, "warning", r.result.warning, sizeof r.result.warning);
    json_set_i64(r.a, call->result, "sizeBytes", r.result.size_bytes);
    json_set_i64(r.a, call->result, "addedBytes", r.result.added_bytes);
    return rc;
}
