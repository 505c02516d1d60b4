/* Disk usage, files and imports. See repair.h. */
#include "machine/init/operations/repair.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/image/unpack.h"
#include "drivers/repair/disk_usage.h"
#include "drivers/repair/files.h"
#include "drivers/volume/encryption.h"
#include "drivers/volume/local.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"
#include "lib/port/image_confine.h"
#include "lib/port/repair.h"
#include "lib/port/volume_import.h"
#include "machine/init/operations/volume_keys.h"

#define CLEANUP_LOCATION __attribute__((cleanup(location_close)))

int repair_begin(const struct operation_call *call, struct err *err)
{
    struct stat st;
    signal(SIGPIPE, SIG_IGN);
    if (fstat(call->input_fd, &st) < 0 || !S_ISFIFO(st.st_mode))
        return err_set(err, E_INVALID, "the operation needs a pipe");
    return 0;
}

int operation_disk_usage(struct operation_call *call, struct err *err)
{
    const struct json *disk = json_first(json_get(call->arguments, "dataDisks"));
    int rc = repair_begin(call, err);
    if (rc == 0)
        rc = disk_usage_of_state(call->data_dir, call->appliance, call->input_fd, err);
    for (; rc == 0 && disk; disk = disk->next)
        rc = disk_usage_of_data_disk(json_path_cstr(disk, "path"), call->input_fd, err);
    return rc;
}

/* ---- files ---- */

static bool is_lost_and_found(const struct location *l)
{
    const struct str root = str_make(l->path, (size_t)(l->below - l->path));
    return str_ends(root, l->below[0] ? STR("/lost+found/") : STR("/lost+found"));
}

/* Also under another name, as when a data disk shares the data directory's file system. */
static bool is_state_lost_and_found(const struct location *l, const char *data_dir)
{
    struct stat found, data;
    return is_lost_and_found(l) && (fstat(l->root_fd, &found) < 0 || stat(data_dir, &data) < 0 ||
                                    found.st_dev == data.st_dev);
}

/* The rescue page has proven that it has the node's passphrase, if there is one. Otherwise only
 * the TPM has opened the key. */
static int unlock(const struct operation_call *call, const struct location *l, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const struct json *passphrase = json_get(call->arguments, "passphrase");
    int rc = volume_encryption_check_unlocked(l->root_fd, l->path, err);
    if (passphrase && !json_str(passphrase).n && is_lost_and_found(l))
        return err_set(err, E_FORBIDDEN,
                       "lost+found can hold keys and encrypted files, and this node has no "
                       "recovery passphrase to protect them");
    if (!passphrase || !path_is_encrypted(l->root_fd))
        return rc;
    if (!json_str(passphrase).n)
        return err_set(err, E_FORBIDDEN,
                       "%.300s is encrypted, and this node has no recovery passphrase to open it",
                       l->path);
    if (rc != -E_PERM)
        return rc;
    if ((rc = file_open_dir(l->root_fd, "..", &parent_fd, err)) < 0 ||
        (rc = volume_keys_unlock(parent_fd, json_str(passphrase), err)) < 0)
        return err_wrap(err, rc, "%.200s is locked", l->path);
    return volume_encryption_check_unlocked(l->root_fd, l->path, err);
}

/* The location's root becomes the process's, without devices and the mounts below it. */
static int enter(const struct operation_call *call, const struct confine *rights,
                 struct location *l, struct err *err)
{
    int rc = location_open(l, call->data_dir, call->appliance,
                           json_path_cstr(call->arguments, "path"), err);
    if (rc == 0 && json_path_bool(call->arguments, "protectKeys", false) &&
        is_state_lost_and_found(l, call->data_dir))
        return err_set(
            err, E_FORBIDDEN,
            "the system disk's lost+found can hold the node's keys: only a user with the "
            "rights of cluster-admin can read its files");
    if (rc == 0)
        rc = unlock(call, l, err);
    if (rc == 0)
        rc = repair_begin(call, err);
    return rc < 0 ? rc : image_confine_files(l->root_fd, rights, err);
}

int operation_list_files(struct operation_call *call, struct err *err)
{
    CLEANUP_LOCATION struct location l;
    const int rc = enter(call, &setup_file_reader_rights, &l, err);
    return rc < 0 ? rc : files_list(&l, call->input_fd, err);
}

int operation_read_files(struct operation_call *call, struct err *err)
{
    CLEANUP_LOCATION struct location l;
    struct pack_report report = {0};
    int rc = enter(call, &setup_file_reader_rights, &l, err);
    if (rc < 0 || (rc = files_read(&l, call->input_fd, &report, err)) < 0)
        return rc;
    json_set_i64(call->arena, call->result, "changed", (int64_t)report.notes.changed);
    json_set_i64(call->arena, call->result, "errors", (int64_t)report.notes.errors);
    json_set_cstr(call->arena, call->result, "errorLines", report.errors);
    return 0;
}

int operation_remove_files(struct operation_call *call, struct err *err)
{
    const struct str mode = json_path_str(call->arguments, "mode");
    const enum files_removal removal = str_is(mode, "recursive")  ? FILES_REMOVE_TREE
                                       : str_is(mode, "contents") ? FILES_REMOVE_CONTENTS
                                                                  : FILES_REMOVE_ONE;
    if (mode.n && removal == FILES_REMOVE_ONE)
        return err_set(err, E_INVALID, "mode must be recursive or contents");
    CLEANUP_LOCATION struct location l;
    const int rc = enter(call, &setup_file_remover_rights, &l, err);
    if (rc < 0)
        return rc;
    if (removal == FILES_REMOVE_CONTENTS && !l.below[0] &&
        json_path_bool(call->arguments, "orphan", false))
        l.is_replica = false;
    return files_remove(&l, removal, err);
}

/* ---- imports ---- */

struct import {
    struct local_volumes volumes;
    const char *path, *staging_path;
    int parent_fd;
};

static void import_close(struct import *i)
{
    path_close(&i->volumes.fd);
    path_close(&i->parent_fd);
}

static int import_open(const struct operation_call *call, struct import *i, struct err *err)
{
    const char *path = json_path_cstr(call->arguments, "path");
    *i = (struct import){
        .volumes = {.fd = -1, .path = arena_printf(call->arena, "%s/volumes", call->data_dir)},
        .path = path,
        .staging_path = arena_printf(call->arena, "%s" REPAIR_IMPORT_SUFFIX, path),
        .parent_fd = -1};
    if (call->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = file_open_dir(FILE_HERE, i->volumes.path, &i->volumes.fd, err);
    return rc < 0 ? rc : local_volume_open_parent(&i->volumes, path, &i->parent_fd, err);
}

static int unpack(const struct unpack_options *o, struct err *err)
{
    struct unpack_result result;
    int rc = image_confine_files(o->root_fd, role_rights(ROLE_UNPACK), err);
    if (rc == 0)
        rc = unpack_layer(o, &result, err);
    if (rc == 0 && result.skipped)
        rc = err_set(err, E_PERM, "the archive has device nodes, which this node may not create");
    if (rc == 0 && syncfs(o->root_fd) < 0)
        rc = err_set_errno(err, "cannot write to the disk");
    if (rc == -E_NO_SPACE)
        return err_wrap(
            err, rc, "the archive must fit into the volume, and into the free space of its disk");
    return rc;
}

int operation_unpack_volume(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(import_close))) struct import i;
    CLEANUP_FD int root_fd = -1, disk_fd = -1;
    int rc = import_open(call, &i, err);
    const bool encrypts = str_is(json_path_str(call->arguments, "encrypted"), "true");
    struct runtime_volume volume = {.path = i.path,
                                    .encryption = encrypts ? RUNTIME_ENCRYPT_REQUIRED : 0};
    if (rc == 0 &&
        str_to_i64(json_path_str(call->arguments, "sizeBytes"), &volume.size_limit_bytes) < 0)
        rc = err_set(err, E_INVALID, "sizeBytes must be a number");
    unsigned strip = 0;
    if (rc == 0)
        rc = volume_import_parse_strip(json_path_str(call->arguments, "stripComponents"), &strip,
                                       err);
    if (rc < 0 || (rc = repair_begin(call, err)) < 0 ||
        (rc = local_volume_open_staging(&i.volumes, &volume, &root_fd, err)) < 0)
        return rc;
    /* A file, because a directory's descriptor would lead out of the confinement. */
    if (path_open_in(i.parent_fd, ".", O_TMPFILE | O_WRONLY, 0, &disk_fd) < 0)
        return err_set_errno(err, "cannot create a file beside %s", i.path);
    import_close(&i);
    i.volumes.fd = i.parent_fd = -1;
    return unpack(
        &(struct unpack_options){
            .in_fd = call->input_fd,
            .root_fd = root_fd,
            .max_bytes = UINT64_MAX,
            .volume = true,
            .allow_incomplete = str_is(json_path_str(call->arguments, "allowIncomplete"), "true"),
            .strip = strip,
            .disk_fd = disk_fd},
        err);
}

static int replace(const struct import *i, struct err *err)
{
    const char *name = strrchr(i->path, '/') + 1, *staging = strrchr(i->staging_path, '/') + 1;
    int rc = path_exchange(i->parent_fd, staging, name);
    if (rc == -E_NOT_FOUND)
        rc = file_rename(i->parent_fd, staging, name);
    if (rc < 0 || fsync(i->parent_fd) < 0)
        return err_set_errno(err, "cannot replace %s", i->path);
    return 0;
}

int operation_finish_import(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(import_close))) struct import i;
    struct err left = {0};
    int rc = import_open(call, &i, err);
    if (rc < 0)
        return rc;
    if (json_path_bool(call->arguments, "replace", false))
        rc = replace(&i, err);
    if (local_volume_remove(&i.volumes, i.staging_path, &left) < 0)
        log_warn("after an import: %s", left.text);
    return rc;
}
