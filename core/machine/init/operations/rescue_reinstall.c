/*
 * Reinstalls a node from an installer in memory. See rescue.h. Everything that can refuse comes
 * first. Then, between reinstall_clear and reinstall_write, the state partition gets its system
 * image and the owner's choices. Nothing else on it is touched.
 */
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "controlplane/store/disk/hard.h"
#include "drivers/boot/bios_boot.h"
#include "drivers/boot/erase.h"
#include "drivers/boot/sysfs.h"
#include "drivers/install/install_source.h"
#include "drivers/install/target_files.h"
#include "drivers/install/tree_copy.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/log.h"
#include "lib/base/version.h"
#include "lib/codec/utf8.h"
#include "lib/port/disk_dir.h"
#include "lib/port/disk_layout.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "machine/config/config_import.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/install/reinstall.h"

#define SOURCE_ESP    INSTALLER_DIR "/esp/"
#define SOURCE_SYSTEM INSTALLER_DIR "/system"

enum { FILES_MAX = 32, FILES_MAX_BYTES = 256 << 20, RESERVE_BYTES = 4 << 20 };

/* What a keelson.yaml says. No member has invalid values, since the parser is not trusted. */
struct summary {
    struct err err;
    uint8_t joins, restores, installs, has_etcd;
    char endpoint[START_ENDPOINT];
};

struct parser_input {
    const struct operation_call *call;
    struct str file, imported;
};

static int parse(struct parser_input in, struct summary *s)
{
    struct arena *a = in.call->arena;
    struct config_resolved resolved;
    setup_forget_key(in.call->key_fd);
    int rc = setup_confine_parser(&s->err);
    if (rc == 0 && in.imported.n)
        rc = config_import_join(a, in.file, in.imported, &in.file, &s->err);
    if (rc < 0 || (rc = config_sources_resolve(a, &(struct config_sources){.file = in.file},
                                               &resolved, &s->err)) < 0)
        return rc;
    s->joins = !json_absent(json_get(resolved.merge.tree, "join"));
    s->has_etcd = !json_absent(json_path(resolved.merge.tree, "store.etcd"));
    s->restores = resolved.config->restore[0] != 0;
    s->installs = resolved.config->install[0] != 0;
    memcpy(s->endpoint, resolved.config->endpoint, sizeof s->endpoint);
    return 0;
}

static int parse_in_child(const void *ctx, void *result)
{
    struct summary *s = result;
    s->err.code = -parse(*(const struct parser_input *)ctx, s);
    return 0;
}

static int summarize(const struct parser_input *in, struct summary *s, struct err *err)
{
    const struct subprocess_function parser = {
        .name = "the parser", .fn = parse_in_child, .ctx = in};
    if (subprocess_call(&parser, s, sizeof *s, err) != 0)
        return err_wrap(err, -E_IO, "cannot read keelson.yaml");
    s->endpoint[sizeof s->endpoint - 1] = 0;
    return s->err.code ? err_set(err, E_INVALID, "%.500s", s->err.text) : 0;
}

const char *rescue_installed_server(struct operation_call *call)
{
    struct parser_input in = {.call = call};
    struct summary s;
    if (rescue_disk_read_config(call->arena, &in.file, NULL) < 0 || summarize(&in, &s, NULL) < 0 ||
        !config_endpoint_ok(str_of(s.endpoint)))
        return NULL;
    return arena_printf(call->arena, "https://%s", s.endpoint);
}

static int describe(struct operation_call *call, struct err *err)
{
    struct str file = STR("");
    struct err why = {0};
    bool has_passphrase = false;
    const int rc = rescue_check_passphrase(call, &has_passphrase, err);
    if (rc < 0)
        return rc;
    if (rescue_disk_read_config(call->arena, &file, &why) < 0)
        json_set_cstr(call->arena, call->result, "lost", why.text);
    else if (has_passphrase && utf8_valid(file))
        json_set_str(call->arena, call->result, "file", file);
    return 0;
}

/* ---- checks ---- */

struct work {
    struct operation_call *call;
    struct arena contents;
    struct reinstall_file files[FILES_MAX];
    struct raw_disk disk;
    struct reinstall reinstall;
    int data_fd;
    const char *system_dir;
    bool drop_stored, config_is_lost;
};

static void work_done(struct work *w)
{
    arena_done(&w->contents);
    raw_disk_close(&w->disk);
    path_close(&w->data_fd);
}

static int add_file(struct work *w, const char *path, struct err *err)
{
    struct stat st;
    size_t n;
    if (stat(path, &st) < 0)
        return err_set_errno(err, "%s", path);
    if (!S_ISREG(st.st_mode) || !st.st_size)
        return 0;
    const size_t size = (size_t)st.st_size + 2;
    char *content = w->reinstall.file_count < FILES_MAX ? arena_alloc(&w->contents, size) : NULL;
    const int rc = content ? file_read(FILE_HERE, path, content, size, &n, err)
                           : err_set(err, E_NOMEM, "%s does not fit into memory", path);
    if (rc == 0)
        w->files[w->reinstall.file_count++] =
            (struct reinstall_file){path + strlen(SOURCE_ESP), str_make(content, n)};
    return rc;
}

static int read_release(struct work *w, struct err *err)
{
    static const char *const patterns[] = {SOURCE_ESP "*/*", SOURCE_ESP "*/*/*",
                                           SOURCE_ESP "*/*/*/*"};
    int rc = target_files_check_source(err);
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        for (const char *const *path = sysfs_list(&w->contents, patterns[i]); rc == 0 && *path;
             path++)
            rc = add_file(w, *path, err);
    if (rc == 0 && w->contents.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? err_wrap(err, rc, "the installer is damaged, or did not fit into memory") : 0;
}

/* Whoever sets the configuration gets the keys, so the TPM alone must not allow that. */
static int read_config(struct work *w, struct summary *s, struct err *err)
{
    struct operation_call *call = w->call;
    struct parser_input in = {.call = call, .file = json_path_str(call->arguments, "file")};
    bool has_passphrase;
    int rc = rescue_check_passphrase(call, &has_passphrase, err);
    if (rc < 0)
        return err_wrap(err, rc, "log in again");
    if ((rc = rescue_select_key(call, err)) < 0 &&
        (in.file.n || w->drop_stored || w->reinstall.new_cluster))
        return rc;
    if (rc == 0 &&
        ((rc = secret_file_load_key(call->key_fd, role_get(ROLE_SETUP)->name, err)) < 0 ||
         (rc = setup_read_stored(call->arena, call->data_dir, CONFIG_IMPORTED_NAME, &in.imported,
                                 NULL)) < 0))
        log_warn("cannot read the secrets that were imported from keelson.yaml");
    rc = in.file.n ? 0 : rescue_disk_read_config(call->arena, &in.file, err);
    if (rc == -E_NOMEM || rc == -E_IO)
        return err_wrap(err, rc, "enter keelson.yaml, because it cannot be read now");
    w->config_is_lost = !in.file.n;
    w->reinstall.config = in.file;
    return summarize(&in, s, err);
}

static bool has_other_members(int data_fd)
{
    CLEANUP_FD int fd = -1;
    struct hard_file hard = {0};
    struct disk d;
    if (file_open_dir(data_fd, role_get(ROLE_CONTROL)->dir, &fd, NULL) < 0 ||
        disk_dir_open(fd, &d) < 0)
        return false;
    const bool found =
        hard_open(&d, &hard, NULL) == 0 && (hard.removed || (hard.others && !hard.alone));
    hard_close(&d, &hard);
    d.ops->done(d.ctx);
    return found;
}

/* What the node would refuse at its start, or get wrong. */
static int check_cluster(const struct work *w, const struct summary *s, struct err *err)
{
    const bool is_new = w->reinstall.new_cluster;
    const bool in_use = w->reinstall.layout.state.attributes & STATE_ATTRIBUTE_IN_USE;
    const bool has_cluster = s->joins || s->restores || s->has_etcd;
    if (s->installs && !in_use)
        return err_set(err, E_INVALID, "remove install: from keelson.yaml");
    if (is_new && has_other_members(w->data_fd))
        return err_set(err, E_CONFLICT,
                       "an empty store would start a second cluster, because this one has other "
                       "control plane nodes");
    if (is_new && has_cluster)
        return err_set(err, E_INVALID, "for an empty store, remove %s from keelson.yaml",
                       s->joins      ? "join:"
                       : s->restores ? "restore:"
                                     : "store.etcd");
    if (!is_new && !has_cluster && (in_use || w->config_is_lost) &&
        !file_exists(w->data_fd, "store/hard"))
        return err_set(err, E_INVALID,
                       "the disk has no store: enter a keelson.yaml that joins the cluster, or "
                       "start with an empty store");
    return 0;
}

static uint64_t bytes_in(struct arena *a, const char *directory)
{
    const char *pattern = arena_printf(a, "%s/*.img", directory);
    uint64_t bytes = 0;
    struct stat st;
    for (const char *const *path = sysfs_list(a, pattern ? pattern : ""); *path; path++)
        bytes += stat(*path, &st) == 0 ? (uint64_t)st.st_size : 0;
    return bytes;
}

static int check_space(struct work *w, struct err *err)
{
    struct statvfs fs;
    if (fstatvfs(w->data_fd, &fs) < 0)
        return err_set_errno(err, "the state partition");
    const uint64_t room = fs.f_bavail * fs.f_frsize + bytes_in(&w->contents, w->system_dir);
    const uint64_t needed = bytes_in(&w->contents, SOURCE_SYSTEM) + RESERVE_BYTES;
    return needed <= room
               ? 0
               : err_set(err, E_NO_SPACE,
                         "the state partition lacks %llu MiB for the system image: download the "
                         "volumes, and use the setup page",
                         (unsigned long long)((needed - room) >> 20) + 1);
}

static int prepare(struct work *w, struct err *err)
{
    struct operation_call *call = w->call;
    struct summary s = {0};
    const char *path = rescue_disk_path(call->arena);
    w->system_dir = arena_printf(call->arena, "%s/system", call->data_dir);
    if (!path || !w->system_dir)
        return err_set(err, E_NOT_FOUND, "the disk is gone");
    int rc = read_release(w, err);
    if (rc < 0 || (rc = rescue_disk_make_writable(call, true, err)) < 0 ||
        (rc = read_config(w, &s, err)) < 0)
        return rc;
    if ((rc = raw_disk_open(&w->disk, path, RAW_DISK_WRITE, err)) < 0 ||
        (rc = reinstall_check(&w->reinstall, err)) < 0)
        return err_wrap(err, rc, "%s", path);
    if ((rc = file_open_dir(FILE_HERE, call->data_dir, &w->data_fd, err)) < 0 ||
        (rc = check_cluster(w, &s, err)) < 0)
        return rc;
    return check_space(w, err);
}

/* ---- writing ---- */

/* With its backups, which a cluster that lacks their objects would delete. */
static int set_store_aside(const struct work *w, struct err *err)
{
    const char *store = role_get(ROLE_CONTROL)->dir;
    const char *name =
        arena_printf(w->call->arena, "damaged-%s-%lld", store, (long long)w->reinstall.now_s);
    const int rc = name ? file_rename(w->data_fd, store, name) : -E_NOMEM;
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_set(err, -rc, "cannot set the store aside: %s", err_text(rc));
    return 0;
}

/* Mounting again empties the cache. */
static int write_state(struct work *w, struct err *err)
{
    static const char *const nothing[] = {NULL};
    int rc = erase_directory(w->system_dir, nothing, err);
    if (rc == 0)
        rc = tree_copy(SOURCE_SYSTEM, w->system_dir, err);
    if (rc == 0 && w->drop_stored && file_exists(w->data_fd, CONFIG_STORED_FILE))
        rc = secret_file_remove(w->data_fd, CONFIG_STORED_FILE, err);
    if (rc == 0 && w->reinstall.new_cluster)
        rc = set_store_aside(w, err);
    if (rc == 0 && syncfs(w->data_fd) < 0)
        rc = err_set_errno(err, "cannot write the state partition");
    path_close(&w->data_fd);
    w->data_fd = -1;
    if (rc < 0 || (rc = rescue_disk_make_writable(w->call, false, err)) < 0)
        return rc;
    return tree_compare(SOURCE_SYSTEM, w->system_dir, err);
}

static int reinstall(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(work_done))) struct work w = {
        .call = call,
        .disk.fd = -1,
        .data_fd = -1,
        .drop_stored = json_path_bool(call->arguments, "dropStored", false),
        .reinstall = {.disk = &w.disk.io,
                      .files = w.files,
                      .version = keelson_version,
                      .new_cluster = json_path_bool(call->arguments, "emptyStore", false),
                      .booted_by_bios = bios_boot_is_used(),
                      .now_s = time(NULL)}};
    arena_init(&w.contents, FILES_MAX_BYTES);
    int rc = prepare(&w, err);
    if (rc < 0)
        return err_wrap(err, rc, "not reinstalling");
    log_warn("reinstalling the node, with its volumes");
    if ((rc = reinstall_clear(&w.reinstall, err)) < 0 || (rc = write_state(&w, err)) < 0 ||
        (rc = reinstall_write(&w.reinstall, err)) < 0)
        return err_wrap(err, rc,
                        "the node keeps its volumes, but does not boot until this succeeds");
    return 0;
}

int operation_reinstall(struct operation_call *call, struct err *err)
{
    const struct str step = json_path_str(call->arguments, "step");
    if (!call->on_installer)
        return err_set(err, E_UNSUPPORTED, "for this, boot the machine from the ISO");
    if (str_is(step, "describe"))
        return describe(call, err);
    const int rc = str_is(step, "write")  ? reinstall(call, err)
                   : str_is(step, "boot") ? rescue_disk_lock(call, true, err)
                                          : err_set(err, E_BAD_REQUEST, "no such step");
    if (rc == 0)
        imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, 1);
    return rc;
}
