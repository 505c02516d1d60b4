/*
 * The steps of setup that restore a backup: first the keys, as the role keys, then the state, as
 * control. Each reads the whole backup and checks it before it writes; each may be repeated. Keys
 * without a state are those of a new cluster; a state without its keys never is.
 */
#include <string.h>
#include <unistd.h>

#include "controlplane/api/api.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/backup_partition.h"
#include "lib/codec/time.h"
#include "machine/config/config.h"
#include "drivers/loop/epoll.h"
#include "machine/init/setup/setup_int.h"
#include "kernel-glue/boot/confine.h"
#include "controlplane/keys/key_bundle.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "controlplane/store/backup/restore.h"

struct restoring {
    int fd, dir_fd;
    uint64_t at, size_bytes; /* of the backup within the file or partition */
    char passphrase[CONFIG_PASSPHRASE];
    size_t passphrase_size;
    struct backup_source source;
    struct buf keys;
    struct err fatal;
};

static int read_at(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct restoring *r = ctx;
    size_t done = 0;
    const uint64_t left = at < r->size_bytes ? r->size_bytes - at : 0;
    n = n < left ? n : (size_t)left;
    while (done < n) {
        ssize_t got = pread(r->fd, (char *)p + done, n - done, (off_t)(r->at + at + done));
        if (got < 0)
            return -E_IO;
        if (got == 0)
            break;
        done += (size_t)got;
    }
    *ret_n = done;
    return 0;
}

static int locate(struct restoring *r, struct err *err)
{
    char start[BACKUP_PARTITION_HEADER_BYTES];
    size_t n;
    int rc = read_at(r, 0, start, sizeof start, &n);
    if (rc == 0 && backup_partition_parse(str_make(start, n), &r->size_bytes))
        r->at = BACKUP_PARTITION_HEADER_BYTES;
    return rc < 0 ? err_set(err, -rc, "cannot read the backup: %s", err_text(rc)) : 0;
}

/* Opens what is needed, then gives up all rights but the role's. */
static int begin(struct restoring *r, struct setup *s, enum role_id role, struct err *err)
{
    const struct confine as = setup_restore_rights(role);
    char path[START_PATH * 2];
    *r = (struct restoring){.fd = s->fd, .dir_fd = -1, .size_bytes = UINT64_MAX, .source = {read_at, r, "to restore"}};
    buf_init(&r->keys, KEY_BUNDLE_MOST);
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", s->in.directory, role_get(role)->dir);
    int rc = secret_file_load_key(secret_file_has_key() ? s->key_fd : -1, role_get(role)->name, err);
    if (s->key_fd >= 0)
        close(s->key_fd);
    if (rc == 0)
        rc = file_open_dir(FILE_HERE, path, &r->dir_fd, err);
    if (rc < 0 || (rc = confine_apply(&as, r->dir_fd, err)) < 0 || (rc = locate(r, err)) < 0 || s->secret_fd < 0)
        return rc;
    rc = file_read_fd(s->secret_fd, r->passphrase, sizeof r->passphrase, &r->passphrase_size, err);
    return rc < 0 ? err_wrap(err, rc, "the passphrase") : 0;
}

static void end(struct restoring *r)
{
    mem_wipe(r->passphrase, sizeof r->passphrase);
    if (r->keys.data)
        mem_wipe(r->keys.data, r->keys.cap);
    buf_done(&r->keys);
    if (r->dir_fd >= 0)
        close(r->dir_fd);
}

/* ---- keys ---- */

static int keep_keys(void *ctx, struct str text, struct err *err)
{
    struct restoring *r = ctx;
    buf_append_str(&r->keys, text);
    return r->keys.failed ? err_set(err, E_NOMEM, "the keys in the backup: %s", err_text(E_NOMEM)) : 0;
}

int setup_restore_keys(struct setup *s, struct err *err)
{
    struct restoring r;
    struct backup_visitor v = {.keys = keep_keys, .ctx = &r};
    struct backup_info info;
    int rc = begin(&r, s, ROLE_KEYS, err);
    if (rc == 0)
        rc = backup_read(&r.source, str_make(r.passphrase, r.passphrase_size), &v, &info, err);
    if (rc == 0 && info.has_keys)
        rc = key_bundle_write(r.dir_fd, buf_str(&r.keys), err);
    else if (rc == 0)
        log_warn("the backup holds no keys: this node keeps its CA, or if it has none, uses that of keelson.yaml or a new one");
    end(&r);
    return rc;
}

/* ---- the state ---- */

static void store_failed(void *ctx, const char *message)
{
    struct restoring *r = ctx;
    err_set(&r->fatal, E_IO, "%s", message);
}

static int restore_store(struct restoring *r, struct backup_info *ret_info, struct err *err)
{
    struct poll poll;
    struct loop *loop;
    struct store *store;
    struct store_options o = {.on_fatal = store_failed, .attach_free = api_attached_free, .ctx = r, .synchronous = true};
    int rc = poll_epoll_open(&poll);
    if (rc < 0 || (rc = loop_new(poll, &loop)) < 0)
        return err_set(err, -rc, "event loop: %s", err_text(rc));
    struct store_restore restore = {.source = &r->source,
                                    .passphrase = str_make(r->passphrase, r->passphrase_size),
                                    .now_s = loop_realtime_ns(loop) / 1000000000,
                                    .ret_info = ret_info};
    o.loop = loop;
    o.restore = &restore;
    crypto_random(&o.seed, sizeof o.seed);
    rc = disk_dir_open(r->dir_fd, &o.disk);
    if (rc < 0)
        err_set(err, -rc, "directory of the store: %s", err_text(rc));
    else if ((rc = store_open(&o, &store, err)) == 0)
        store_close(store);
    loop_free(loop);
    return rc == 0 && r->fatal.code ? err_set(err, r->fatal.code, "%s", r->fatal.text) : rc;
}

int setup_restore_store(struct setup *s, struct err *err)
{
    struct restoring r;
    struct backup_info info = {0};
    char time[TIME_TEXT];
    int rc = begin(&r, s, ROLE_CONTROL, err);
    if (rc == 0)
        rc = restore_store(&r, &info, err);
    end(&r);
    if (rc < 0)
        return rc;
    time_format(info.time_s * 1000000, time);
    log_info("restored: %llu objects of revision %lld of cluster %s, backed up %s by %s",
             (unsigned long long)info.values, (long long)info.revision, info.cluster, time, info.program);
    log_warn(RESTORE_REVOCATIONS_WARNING);
    return 0;
}
