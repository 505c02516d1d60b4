/*
 * `keelson restore`: verifies a backup with the configuration that will restore it, then puts it
 * where a node finds it when it starts without a store: in a disk image, or in the data directory
 * of this Linux host.
 */
#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "cmd/cli/args.h"
#include "cmd/cli/backup_file.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/config_image.h"
#include "cmd/cli/host.h"
#include "cmd/cli/input.h"
#include "cmd/cli/restore_in_place.h"
#include "cmd/cli/stored_backup.h"
#include "cmd/cli/terminal.h"
#include "controlplane/store/backup/restore.h"
#include "lib/codec/passphrase_text.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "lib/port/workstation.h"
#include "machine/config/config.h"
#include "machine/config/config_sources.h"

struct restore {
    const char *file, *image, *data_dir, *config, *passphrase_file;
    bool check, yes;
    struct arena arena;
    struct backup_source source;
    struct json *keys; /* of keelson.yaml */
    struct backup_info info;
};

static int read_config(struct restore *r, const char *path, struct err *err)
{
    struct str text;
    const int rc = config_file_read(&r->arena, path, &text, err);
    return rc < 0 ? rc : config_file_parse(&r->arena, path, text, &r->keys, err);
}

/* The form that has opened the backup becomes the node's backup.passphrase. */
static int take_passphrase(struct restore *r, struct str given, struct err *err)
{
    struct passphrase_forms forms;
    passphrase_forms_init(&forms, given);
    const struct str text = arena_str(&r->arena, forms.at[r->info.passphrase_form]);
    mem_wipe(&forms, sizeof forms);
    if (text.n < BACKUP_PASSPHRASE_LEAST || text.n >= CONFIG_PASSPHRASE)
        return err_set(err, E_INVALID, "%s: a passphrase has %d to %d bytes", r->passphrase_file,
                       BACKUP_PASSPHRASE_LEAST, CONFIG_PASSPHRASE - 1);
    r->keys = r->keys ? r->keys : json_new(&r->arena, JSON_OBJECT);
    json_set(&r->arena, json_object_at(&r->arena, r->keys, "backup"), "passphrase",
             json_new_str(&r->arena, text));
    return r->arena.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int read_backup(void *ctx, uint64_t at, void *p, size_t n)
{
    const struct restore *r = ctx;
    size_t got = 0;
    const int rc = r->source.read(r->source.ctx, at, p, n, &got);
    return rc == 0 && got < n ? -E_EOF : rc;
}

static int verify(struct restore *r, struct err *err)
{
    char time[TIME_TEXT];
    struct str passphrase = json_path_str(r->keys, "backup.passphrase");
    int rc = 0;
    if (r->passphrase_file &&
        (rc = input_read_passphrase(&r->arena, r->passphrase_file, &passphrase, err)) < 0)
        return rc;
    rc = backup_read(&r->source, passphrase, NULL, &r->info, err);
    if (rc == -E_UNAUTHORIZED && r->passphrase_file)
        return err_wrap(err, rc, "the passphrase in %s does not open this backup",
                        r->passphrase_file);
    if (rc == -E_UNAUTHORIZED)
        return err_wrap(err, rc,
                        "the node's keelson.yaml (see --config%s) needs the backup's passphrase",
                        r->data_dir ? "" : " and --passphrase-file");
    if (rc < 0 || (r->passphrase_file && (rc = take_passphrase(r, passphrase, err)) < 0))
        return rc;
    time_format(r->info.time_s * 1000000, time);
    terminal_line(stdout, "%s is intact: %llu objects, backed up at %s by %s.", r->file,
                  (unsigned long long)r->info.values, time, r->info.program);
    if (!r->check && !json_absent(json_path(r->keys, "store.etcd")))
        return err_set(err, E_INVALID, "restore does not apply to store.etcd: use etcd's tools");
    return 0;
}

/* ---- into an image ---- */

static int format_config(struct restore *r, const char *backup, struct str *ret_text,
                         struct err *err)
{
    json_set_cstr(&r->arena, r->keys, "restore", backup);
    return config_file_format(&r->arena, r->keys, ret_text, err);
}

/* The configuration is validated before the image changes, and written last. */
static int write_image(struct restore *r, struct err *err)
{
    const struct backup_partition_source backup = {read_backup, r, 0, r->info.bytes};
    const char *name = BACKUP_PARTITION;
    struct str text = {0};
    int rc = format_config(r, name, &text, err);
    if (rc < 0 || (rc = config_image_put_backup(r->image, &backup, &name, err)) < 0 ||
        (rc = format_config(r, name, &text, err)) < 0)
        return rc;
    return config_file_put(r->image, "the configuration", text, err);
}

static int restore_image(struct restore *r, struct err *err)
{
    CLEANUP_BUF struct buf former = {0};
    buf_init(&former, CONFIG_FILE_MOST);
    int rc = config_image_check_unused(r->image, err);
    if (rc < 0 || (rc = config_image_get(r->image, &former, err)) < 0)
        return rc;
    rc = r->config ? read_config(r, r->config, err)
                   : config_file_parse(&r->arena, "the image's keelson.yaml", buf_str(&former),
                                       &r->keys, err);
    if (rc < 0 || (rc = verify(r, err)) < 0)
        return rc;
    const int iso = config_image_is_iso(r->image, err);
    if (iso < 0)
        return iso;
    if (iso && json_absent(json_path(r->keys, "install.disk")))
        return err_set(err, E_INVALID,
                       "%s is an ISO, so its keelson.yaml (see --config) needs install.disk",
                       r->image);
    if (json_remove(r->keys, "join"))
        terminal_line(stdout, "Left out join: the restored node is the cluster's first member.");
    if ((rc = write_image(r, err)) < 0)
        return rc;
    if (!r->info.has_keys && json_absent(json_get(r->keys, "ca")) &&
        str_find(buf_str(&former), STR("PRIVATE KEY")) < 0)
        terminal_line(stderr, "Warning: neither the backup nor keelson.yaml has a CA, so no "
                              "kubeconfig will work. Use --config with the cluster's ca.");
    terminal_line(stdout, "%s is ready to %s. Power off the old control plane nodes first.",
                  r->image, iso ? "boot" : "flash");
    return 0;
}

/* ---- on this host ---- */

static int copy_backup(struct restore *r, const char *path, struct err *err)
{
    struct workstation_output out;
    char bytes[64 * 1024];
    int rc = workstation_output_open(&out, path, err);
    if (rc < 0)
        return rc;
    for (uint64_t at = 0; rc == 0 && at < r->info.bytes; at += sizeof bytes) {
        const size_t n = r->info.bytes - at < sizeof bytes ? r->info.bytes - at : sizeof bytes;
        rc = read_backup(r, at, bytes, n);
        rc = rc < 0 ? err_set(err, -rc, "cannot read %s: %s", r->file, err_text(rc))
                    : workstation_output_write(&out, str_make(bytes, n), err);
    }
    if (rc == 0)
        rc = workstation_output_commit(&out, err);
    workstation_output_close(&out);
    return rc;
}

/* The configuration from the API goes too, so that the file that was verified applies. The store
 * goes before the keys: keys without a store are harmless, and the reverse is not. A backup without
 * keys continues with those of this host. */
static int set_state_aside(struct restore *r, const struct host_node *node, struct err *err)
{
    static const char *const directories[] = {CONFIG_STORED_DIR, "store", "keys"};
    const char *former =
        arena_printf(&r->arena, RESTORE_FORMER_PREFIX "%lld", (long long)time(NULL));
    int fd;
    if (!file_exists(node->data_fd, "store") && !file_exists(node->data_fd, "keys"))
        return 0;
    int rc = former ? file_make_dir(node->data_fd, former, 0700, (uid_t)-1, &fd, err)
                    : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < (r->info.has_keys ? 3 : 2) && rc == 0; i++) {
        const char *to = arena_printf(&r->arena, "%s/%s", former, directories[i]);
        rc = to ? file_rename(node->data_fd, directories[i], to) : -E_NOMEM;
        if (rc == -E_NOT_FOUND)
            rc = 0;
        else if (rc < 0)
            err_set(err, -rc, "cannot move %s/%s aside (%s): empty it and start Keelson to restore",
                    node->data_dir, directories[i], err_text(rc));
    }
    if (rc == 0 && (fsync(fd) < 0 || fsync(node->data_fd) < 0))
        rc = err_set_errno(err, "cannot sync %s", node->data_dir);
    close(fd);
    if (rc == 0)
        terminal_line(stdout, "Moved the former state to %s/%s.", node->data_dir, former);
    return rc;
}

static int restore_node(struct restore *r, struct host_node *node, struct err *err)
{
    const char *config = r->config ? r->config : node->config_file;
    const char *pending = arena_printf(&r->arena, "%s/" RESTORE_PENDING_FILE, node->data_dir);
    if (r->config && node->config_file[0] && !cstr_eq(r->config, node->config_file))
        return err_set(err, E_INVALID, "the service reads %s: omit --config", node->config_file);
    int rc = config[0] ? read_config(r, config, err) : 0;
    if (rc < 0 || (rc = verify(r, err)) < 0)
        return rc;
    if (!json_absent(json_get(r->keys, "join")))
        return err_set(err, E_INVALID, "remove join from %s: a restored node is a new cluster",
                       config);
    if ((rc = terminal_confirm(r->yes, NULL, err,
                               "The pods on this host will stop, and the backup will replace the "
                               "cluster's state in %s. Other control plane nodes must be off.",
                               node->data_dir)) < 0 ||
        (rc = host_node_stop(node, err)) < 0)
        return rc;
    if (node->data_fd < 0 &&
        (rc = file_make_dir(FILE_HERE, node->data_dir, 0711, (uid_t)-1, &node->data_fd, err)) < 0)
        return rc;
    if ((rc = copy_backup(r, pending ? pending : "", err)) < 0 ||
        (rc = set_state_aside(r, node, err)) < 0 ||
        (node->has_service && (rc = host_systemctl("start", true, err)) < 0))
        return rc;
    terminal_line(stdout, "%s",
                  node->has_service
                      ? "Started the service, which restores the backup. See keelson health --wait."
                      : "Start keelson run again: it restores the backup.");
    return 0;
}

static int restore_host(struct restore *r, struct err *err)
{
    struct host_node node = {.data_fd = -1};
    int rc = host_node_open(&r->arena, "restore --data", r->data_dir, &node, err);
    if (rc == 0)
        rc = restore_node(r, &node, err);
    if (node.data_fd >= 0)
        close(node.data_fd);
    return rc;
}

static int perform(struct restore *r, struct err *err)
{
    if (!r->check)
        return r->image ? restore_image(r, err) : restore_host(r, err);
    const int rc = r->config ? read_config(r, r->config, err) : 0;
    return rc < 0 ? rc : verify(r, err);
}

static int run(struct restore *r, struct err *err)
{
    struct stored_backup stored = {0};
    int64_t size_bytes;
    int fd, rc = input_open(r->file, &fd, &size_bytes, err);
    if (rc < 0)
        return rc;
    r->source = backup_file_source(&fd, r->file);
    if (size_bytes < 0 || cstr_eq(r->file, "-"))
        rc = err_set(err, E_INVALID, "%s is not a regular file", r->file);
    else if (stored_backup_is_one(r->file))
        rc = stored_backup_open(&stored, r->file, &r->source, err);
    if (rc == 0)
        rc = perform(r, err);
    stored_backup_close(&stored);
    close(fd);
    return rc;
}

static enum flag find_in_place_flag(const struct args *a)
{
    static const enum flag ids[] = {FLAG_FROM, FLAG_DRY_RUN, FLAG_RESCUE,
                                    FLAG_PIN,  FLAG_OLD_CA,  FLAG_ONLY_MEMBER};
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++)
        if (a->flags[ids[i]])
            return ids[i];
    const struct cli_flag *f = cli_cluster_flags;
    while (f->id && !a->flags[f->id])
        f++;
    return f->id;
}

int restore_main(const struct args *a)
{
    struct restore r = {.file = a->words[0],
                        .image = a->flags[FLAG_IMAGE],
                        .data_dir = a->flags[FLAG_DATA],
                        .config = a->flags[FLAG_CONFIG],
                        .passphrase_file = a->flags[FLAG_PASSPHRASE_FILE],
                        .check = a->flags[FLAG_CHECK],
                        .yes = a->flags[FLAG_YES]};
    const bool in_place = a->flags[FLAG_IN_PLACE];
    const enum flag misplaced = in_place ? FLAG_NONE : find_in_place_flag(a);
    struct err err = {0};
    if ((!r.file && !in_place) || in_place + !!r.image + !!r.data_dir + r.check != 1)
        return args_error(
            a, "restore requires a FILE, and one of --in-place, --image, --data and --check");
    if (in_place)
        return restore_in_place_main(a);
    if (misplaced)
        return args_error(a, "%s applies only to --in-place", cli_flag_name(misplaced));
    if (r.passphrase_file && r.data_dir)
        return args_error(a, "--passphrase-file does not apply to --data: set backup.passphrase in "
                             "this host's keelson.yaml");
    arena_init(&r.arena, CONFIG_FILE_ARENA_BYTES);
    const int rc = run(&r, &err);
    if (rc == 0 && !r.check)
        terminal_line(stdout, "In the restored cluster, " RESTORE_REVOCATIONS_WARNING ".");
    arena_done(&r.arena);
    return terminal_exit_status(rc, &err);
}
