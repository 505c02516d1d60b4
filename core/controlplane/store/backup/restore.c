/* See restore.h. */
#include "controlplane/store/backup/restore.h"

#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "controlplane/store/backup/in_place.h"
#include "controlplane/store/backup/replica_records.h"
#include "controlplane/store/disk/snapfile.h"
#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"

static const char marker[] = "restoring";
enum { FIRST_INDEX = 1, FIRST_TERM = 1, NAME_MOST = 64 };

/* ---- the backup ---- */

static int take_value(void *ctx, struct store_value *v, struct err *err)
{
    struct store *s = ctx;
    struct store_value *old = NULL;
    int rc = tree_put(&s->root, v, &old);
    if (rc < 0)
        return err_set(err, -rc, "restoring: %s", err_text(rc));
    ASSERT(!old); /* keys rise */
    return 0;
}

static int take_keys(void *ctx, struct str pem, struct err *err)
{
    const struct store *s = ctx;
    const struct store_restore *o = s->o.restore;
    return o->keys ? o->keys(o->ctx, pem, err) : 0;
}

static int64_t first_revision(const struct backup_info *info, int64_t now_s)
{
    int64_t age_s = now_s > info->time_s ? now_s - info->time_s : 0;
    if (age_s > RESTORE_SKIP)
        age_s = RESTORE_SKIP;
    return info->revision + RESTORE_SKIP + age_s * RESTORE_SKIP_PER_SECOND;
}

static int note(struct store *s, struct str key, const char *text, struct err *err)
{
    struct store_value *v, *old = NULL;
    int rc = store_value_new(key, str_of(text), s->o.attach_free, &v);
    if (rc == 0) {
        v->create_revision = v->mod_revision = s->revision;
        v->version = 1;
        rc = tree_put(&s->root, v, &old);
        store_value_unref(old);
        store_value_unref(v);
    }
    return rc < 0 ? err_set(err, -rc, "restoring: %s", err_text(rc)) : 0;
}

static int note_restore(struct store *s, const struct backup_info *info, struct err *err)
{
    char time[TIME_TEXT], run[BACKUP_RUN_TEXT];
    backup_info_format_run(info, run);
    time_format(info->time_s * 1000000, time);
    const int rc = note(s, STR(IN_PLACE_DONE_KEY), time, err);
    return rc < 0 ? rc : note(s, STR(BACKUP_RESTORED_RUN_KEY), run, err);
}

static int read_backup(struct store *s, struct err *err)
{
    const struct store_restore *o = s->o.restore;
    struct backup_visitor v = {
        .value = take_value, .keys = take_keys, .attach_free = s->o.attach_free, .ctx = s};
    struct backup_info info;
    int rc = backup_read(o->source, o->passphrase, &v, &info, err);
    if (rc < 0)
        return rc;
    if (info.revision > INT64_MAX / 4)
        return err_set(err, E_CORRUPT, "backup %s: invalid revision", o->source->name);
    s->revision = first_revision(&info, o->now_s);
    if (o->ret_info)
        *o->ret_info = info;
    rc = replica_records_forget(s, s->revision, err);
    return rc < 0 ? rc : note_restore(s, &info, err);
}

/* ---- the directory ---- */

struct contents {
    bool hard, any, marked;
    char leftover[NAME_MOST]; /* one of them; "": none */
};

static int look(void *arg, const char *name)
{
    struct contents *c = arg;
    bool hard = strcmp(name, "hard") == 0 || strcmp(name, "hard.tmp") == 0;
    bool mine = hard || strncmp(name, "log-", 4) == 0 || strncmp(name, "snap", 4) == 0;
    c->hard = c->hard || strcmp(name, "hard") == 0;
    c->any = c->any || mine;
    c->marked = c->marked || strcmp(name, marker) == 0;
    if (mine && strlen(name) < NAME_MOST)
        STR_MUST_COPY(c->leftover, NAME_MOST, str_of(name));
    return 0;
}

static int list(struct store *s, struct contents *ret, struct err *err)
{
    *ret = (struct contents){0};
    int rc = s->disk.ops->list(s->disk.ctx, look, ret);
    return rc ? err_set(err, -rc, "store directory: listing: %s", err_text(rc)) : 0;
}

/* What an interrupted restore left behind. */
static int clear(struct store *s, struct contents *c, struct err *err)
{
    while (c->leftover[0]) {
        int rc = s->disk.ops->unlink(s->disk.ctx, c->leftover);
        if (rc)
            return err_set(err, -rc, "store file %s: removing it: %s", c->leftover, err_text(rc));
        if ((rc = list(s, c, err)) < 0)
            return rc;
    }
    return 0;
}

static int mark(struct store *s, struct err *err)
{
    struct disk_file *f = NULL;
    const struct disk_ops *ops = s->disk.ops;
    int rc = ops->open(s->disk.ctx, marker, true, &f);
    if (!rc) {
        rc = ops->sync(s->disk.ctx, f);
        ops->close(s->disk.ctx, f);
    }
    if (!rc)
        rc = ops->sync_dir(s->disk.ctx);
    return rc ? err_set(err, -rc, "store file %s: %s", marker, err_text(rc)) : 0;
}

int restore_begin(struct store *s, struct err *err)
{
    struct contents c;
    int rc = list(s, &c, err);
    if (rc < 0)
        return rc;
    if (c.any && !c.marked)
        return err_set(err, E_EXISTS,
                       "the store directory already contains a store; a backup can only be restored into an "
                       "empty directory. Move it away to restore the backup");
    if ((rc = read_backup(s, err)) < 0 || (rc = mark(s, err)) < 0)
        return rc;
    return clear(s, &c, err);
}

int restore_check(struct store *s, struct err *err)
{
    struct contents c;
    int rc = list(s, &c, err);
    if (rc < 0 || !c.marked)
        return rc;
    return err_set(err, E_CORRUPT,
                   "store file %s: restoring a backup into this directory was not finished; restore it "
                   "again, or move the directory away to start empty", marker);
}

int restore_write(struct store *s, struct err *err)
{
    struct hard_file *hard = &s->worker.hard;
    struct snapfile_writer w = {0};
    struct snapfile_meta meta = {.log_id = hard->log_id,
                                 .index = FIRST_INDEX,
                                 .term = FIRST_TERM,
                                 .revision = s->revision,
                                 .members = {.count = 1, .at = {{.id = hard->log_id}}}};
    struct seal *seal = s->o.seal;
    int rc = seal ? seal_keys_write(seal, &s->disk, 0, err) : 0;
    if (!rc)
        rc = snapfile_begin(&w, &s->disk, seal, &meta, s->root, err);
    while (rc >= 0 && (rc = snapfile_step(&w, err)) > 0)
        ;
    tree_unref(s->root); /* it is loaded from there */
    s->root = NULL;
    return rc ? rc : hard_save(&s->disk, hard, (struct raft_hard){.term = FIRST_TERM}, 0, false, err);
}

int restore_end(struct store *s, struct err *err)
{
    int rc = s->disk.ops->unlink(s->disk.ctx, marker);
    if (!rc)
        rc = s->disk.ops->sync_dir(s->disk.ctx);
    return rc ? err_set(err, -rc, "store file %s: removing it: %s", marker, err_text(rc)) : 0;
}
