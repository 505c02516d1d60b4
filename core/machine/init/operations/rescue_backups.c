/* The node's own backups, without `control`. See rescue.h. */
#include <unistd.h>

#include "controlplane/backup/backup_dir.h"
#include "controlplane/backup/sealed_backups.h"
#include "controlplane/keys/backup_key.h"
#include "drivers/repair/output.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/confine.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "lib/release/format_gate.h"
#include "machine/init/operations/repair.h"
#include "machine/init/operations/rescue.h"

enum { ROW_ARENA_BYTES = 64 * 1024, HEAD_BYTES = 1024, PIECE_BYTES = 64 * 1024 };

static int become_control(struct operation_call *call, int data_fd, int *ret_fd, struct err *err)
{
    const struct role *control = role_get(ROLE_CONTROL);
    struct confine rights = setup_restore_rights(ROLE_CONTROL);
    /* The format is 0 if the node has not loaded its disk, which is then read-only. */
    const bool encrypts =
        !call->stored_format || format_allows(call->stored_format, GATE_SECRET_FILES);
    rights.syscalls |= SYSCALLS_MEMFD;
    int rc = secret_file_load_key(encrypts ? call->key_fd : -1, control->name, err);
    path_close(&call->key_fd);
    if (rc == 0)
        rc = file_open_dir(data_fd, control->dir, ret_fd, err);
    close(data_fd);
    if (rc == -E_NOT_FOUND || (rc == 0 && !file_exists(*ret_fd, "backups")))
        return err_set(err, E_INVALID, "this node has never run a control plane");
    return rc < 0 ? rc : confine_apply(&rights, *ret_fd, err);
}

static int open_backups(struct rescue_store *s, struct err *err)
{
    CLEANUP_FD int fd = -1;
    struct disk inner;
    int rc = file_open_dir(s->dir_fd, "backups", &fd, err);
    if (rc == 0 && ((rc = disk_dir_open_read_only(fd, &inner)) < 0 ||
                    (rc = sealed_backups_open(inner, &s->backups)) < 0))
        return err_set(err, -rc, "directory of backups: %s", err_text(rc));
    return rc;
}

int rescue_store_enter(struct operation_call *call, struct rescue_store *s, struct err *err)
{
    uint8_t key[SHA256_BYTES];
    int data_fd, rc = rescue_select_key(call, err);
    if (rc < 0 || (rc = file_open_dir(FILE_HERE, call->data_dir, &data_fd, err)) < 0)
        return rc;
    const bool has_key = backup_key_parse(
        rescue_read_secret(call, data_fd, ROLE_KEYS, "keys/" BACKUP_KEY_FILE), key);
    if ((rc = become_control(call, data_fd, &s->dir_fd, err)) == 0 &&
        (rc = open_backups(s, err)) == 0 && has_key)
        sealed_backups_set_key(&s->backups, key);
    mem_wipe(key, sizeof key);
    return rc;
}

static void close_file(struct rescue_store *s)
{
    if (s->file)
        s->backups.ops->close(s->backups.ctx, s->file);
    s->file = NULL;
}

void rescue_store_done(struct rescue_store *s)
{
    close_file(s);
    if (s->backups.ops)
        s->backups.ops->done(s->backups.ctx);
}

static int read_file(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct rescue_store *s = ctx;
    return s->backups.ops->read(s->backups.ctx, s->file, at, p, n, ret_n);
}

struct search {
    struct str from;
    char found[BACKUP_FILE_NAME];
    char example[BACKUP_FILE_NAME];
};

/* The names of one Backup's files sort by time. */
static int consider(void *ctx, const char *name)
{
    struct search *x = ctx;
    int64_t time_s;
    if (!backup_file_time(name, &time_s))
        return 0;
    if (strcmp(name, x->example) > 0)
        STR_MUST_COPY(x->example, sizeof x->example, str_of(name));
    if ((str_is(x->from, name) || str_eq(x->from, backup_file_owner(name))) &&
        strcmp(name, x->found) > 0)
        STR_MUST_COPY(x->found, sizeof x->found, str_of(name));
    return 0;
}

int rescue_store_open_backup(struct operation_call *call, struct rescue_store *s, struct err *err)
{
    struct search x = {.from = json_path_str(call->arguments, "from")};
    int rc = s->backups.ops->list(s->backups.ctx, consider, &x);
    if (rc < 0)
        return err_set(err, -rc, "cannot list the backups: %s", err_text(rc));
    if (!x.found[0])
        return err_set(err, E_INVALID, "this node has no backup \"%.100s\"; it has %s%s", x.from.p,
                       x.example[0] ? "for example " : "none", x.example);
    s->source = (struct backup_source){read_file, s, arena_strdup(call->arena, x.found)};
    rc = s->source.name ? s->backups.ops->open(s->backups.ctx, x.found, false, &s->file) : -E_NOMEM;
    return rc < 0 ? err_set(err, -rc, "%s: %s", x.found, err_text(rc)) : 0;
}

int operation_read_backup(struct operation_call *call, struct err *err)
{
    CLEANUP_RESCUE_STORE struct rescue_store s = {0};
    char piece[PIECE_BYTES];
    size_t n = sizeof piece;
    int rc = repair_begin(call, err);
    if (rc == 0 && (rc = rescue_store_enter(call, &s, err)) == 0)
        rc = rescue_store_open_backup(call, &s, err);
    for (uint64_t at = 0; rc == 0 && n == sizeof piece; at += n) {
        if ((rc = read_file(&s, at, piece, sizeof piece, &n)) < 0)
            return err_set(err, -rc, "%s: %s", s.source.name, err_text(rc));
        rc = output_write(call->input_fd, str_make(piece, n), err);
    }
    return rc;
}

struct listing {
    struct rescue_store store;
    int out_fd;
    struct err *err;
};

static int describe(void *ctx, const char *name)
{
    struct listing *l = ctx;
    const struct disk *d = &l->store.backups;
    CLEANUP_ARENA struct arena a;
    char head[HEAD_BYTES], time[TIME_TEXT];
    uint64_t size_bytes = 0;
    int64_t time_s;
    size_t n = 0;
    arena_init(&a, ROW_ARENA_BYTES);
    if (!backup_file_time(name, &time_s))
        return 0;
    int rc = d->ops->open(d->ctx, name, false, &l->store.file);
    if (rc == 0 && (rc = d->ops->size(d->ctx, l->store.file, &size_bytes)) == 0)
        rc = read_file(&l->store, 0, head, sizeof head, &n);
    close_file(&l->store);
    time_format(time_s * 1000000, time);
    struct json *row = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, row, "file", name);
    json_set_str(&a, row, "backup", backup_file_owner(name));
    json_set_cstr(&a, row, "time", time);
    json_set_i64(&a, row, "sizeBytes", (int64_t)size_bytes);
    if (rc < 0)
        json_set_cstr(&a, row, "error", rc == -E_PERM ? "its key is unreadable" : err_text(rc));
    else
        json_set_bool(&a, row, "hasPassphrase", sealed_backups_has_passphrase(str_make(head, n)));
    return output_row(l->out_fd, &a, row, l->err);
}

int operation_list_backups(struct operation_call *call, struct err *err)
{
    struct listing l = {.out_fd = call->input_fd, .err = err};
    int rc = repair_begin(call, err);
    if (rc == 0 && (rc = rescue_store_enter(call, &l.store, err)) == 0 &&
        (rc = l.store.backups.ops->list(l.store.backups.ctx, describe, &l)) < 0 && !err->code)
        err_set(err, -rc, "cannot list the backups: %s", err_text(rc));
    rescue_store_done(&l.store);
    return rc;
}
