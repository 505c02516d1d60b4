/* See uploads.h. */
#include "controlplane/backup/uploads.h"

#include "controlplane/backup/upload.h"
#include "lib/base/backoff.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum {
    FIRST_RETRY_MS = 2000,
    MAX_RETRY_MS = 5 * 60 * 1000,
    EVENT_AGAIN_S = 30 * 60, /* Events live for an hour */
    ID_BYTES = 8,
    ID_WAIT_MS = 200,
    NAME_BYTES = 64,
    URL_BYTES = 1024,
};

struct target { /* one generation of one Backup */
    struct list link;
    struct uploads *all;
    char backup[NAME_BYTES], uid[NAME_BYTES];
    int64_t generation;
    struct upload *upload; /* NULL: none is in progress */
    char url[URL_BYTES];   /* of the last attempt's object */
    int64_t time_s;        /* of its file */
    bool stored, complete; /* that object; and the retention */
    bool probing, probed;  /* the bucket, before there is a file */
    size_t locked;         /* old objects that the last retention had to leave */
    struct err failure;    /* until an attempt succeeds */
    int64_t retry_at_ms, event_s;
    struct backoff backoff;
};

struct uploads {
    struct uploads_options o;
    struct list targets;
};

static void target_free(struct target *t)
{
    upload_free(t->upload);
    list_remove(&t->link);
    mem_free(t);
}

static struct target *target_find(struct uploads *all, const char *backup)
{
    struct target *t;
    LIST_EACH (t, &all->targets, link)
        if (cstr_eq(t->backup, backup))
            return t;
    return NULL;
}

void uploads_forget(struct uploads *all, const char *backup)
{
    struct target *t = target_find(all, backup);
    if (t)
        target_free(t);
}

static struct target *target_of(struct uploads *all, const struct json *backup)
{
    const char *name = json_path_cstr(backup, "metadata.name");
    const char *uid = json_path_cstr(backup, "metadata.uid");
    const int64_t generation = json_path_i64(backup, "metadata.generation", 0);
    struct target *t = target_find(all, name);
    if (t && t->generation == generation && cstr_eq(t->uid, uid))
        return t;
    uploads_forget(all, name);
    if (!(t = mem_alloc(sizeof *t)))
        return NULL;
    *t = (struct target){.all = all, .generation = generation};
    STR_MUST_FORMAT(t->backup, sizeof t->backup, "%s", name);
    STR_MUST_FORMAT(t->uid, sizeof t->uid, "%s", uid);
    list_push_back(&all->targets, &t->link);
    const struct json *status = json_path(backup, "status.s3");
    if (json_path_i64(status, "observedGeneration", -1) != generation)
        return t;
    str_shorten_format(t->url, sizeof t->url, "%s", json_path_cstr(status, "url"));
    t->time_s = time_text_ms(json_path_str(status, "time"), 0) / 1000;
    t->stored = t->complete = str_is(json_path_str(status, "phase"), "Uploaded");
    return t;
}

/* ---- attempts ---- */

static void fail(struct target *t, const struct err *why)
{
    if (!cstr_eq(t->failure.text, why->text)) {
        log_err("backup %s: %s", t->backup, why->text);
        t->event_s = 0;
    }
    t->failure = *why;
    t->retry_at_ms =
        loop_now_ms(t->all->o.loop) + backoff_next(&t->backoff, FIRST_RETRY_MS, MAX_RETRY_MS);
}

static void succeed(struct target *t)
{
    t->failure = (struct err){0};
    backoff_reset(&t->backoff);
}

static void ended(void *ctx, const struct upload_result *result)
{
    struct target *t = ctx;
    if (t->probing) {
        t->probed = result->rc == 0;
    } else {
        t->stored = result->stored;
        t->complete = result->rc == 0;
        t->locked = result->locked;
    }
    if (result->rc < 0)
        fail(t, &result->err);
    else
        succeed(t);
    if (result->rc == 0 && !t->probing)
        log_info("backup %s: uploaded %s", t->backup, t->url);
    upload_free(t->upload);
    t->upload = NULL;
    controller_enqueue(t->all->o.controller, t->backup);
}

static void id_stored(void *ctx, const struct store_result *result)
{
    (void)ctx;
    (void)result; /* whoever finds no ID asks again */
}

int uploads_cluster_id(struct store *store, struct str *ret_id, struct err *err)
{
    const struct store_value *v = store_get(store, STR(BACKUP_CLUSTER_ID_KEY));
    uint8_t random[ID_BYTES];
    char text[2 * ID_BYTES + 1];
    if (v) {
        *ret_id = store_value_bytes(v);
        return 0;
    }
    crypto_random(random, sizeof random);
    hex_encode(text, random, sizeof random);
    const struct store_compare absent = {.kind = STORE_COMPARE_MOD_REVISION,
                                         .key = STR(BACKUP_CLUSTER_ID_KEY)};
    const struct store_op put = {.key = absent.key, .value = str_of(text)};
    const int rc = store_txn(store, &absent, 1, &put, 1, id_stored, NULL);
    return rc < 0 ? err_set(err, -rc, "cannot store the name of the cluster's directory: %s",
                            err_text(rc))
                  : -E_AGAIN;
}

/* Read for each attempt, so that rotated credentials take effect. */
static int open_bucket(struct uploads *all, struct arena *a, const struct json *spec,
                       struct s3_bucket **ret_bucket, struct err *err)
{
    const char *name = json_path_cstr(spec, "secretName");
    const char *key = arena_printf(a, "/core/secrets/kube-system/%s", name);
    const struct store_value *v = key ? store_get(all->o.store, str_of(key)) : NULL;
    struct url_client *urls = NULL;
    struct json *secret = NULL;
    if (!v)
        return err_set(err, E_NOT_FOUND,
                       "the Secret kube-system/%s does not exist: create it with the keys "
                       "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                       name);
    if (json_parse(a, store_value_bytes(v), NULL, &secret, NULL) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = all->o.url_client(all->o.ctx, &urls, err);
    return rc < 0 ? rc : s3_bucket_new(all->o.loop, urls, spec, secret, ret_bucket, err);
}

/* Fills in all but the file and the bucket. */
static int prepare(struct target *t, struct arena *a, const struct json *backup,
                   struct upload_options *ret_options, struct err *err)
{
    const struct json *spec = json_path(backup, "spec.s3");
    struct str prefix = json_path_str(spec, "prefix"), id = {0};
    const int rc = uploads_cluster_id(t->all->o.store, &id, err);
    if (rc < 0)
        return rc;
    *ret_options = (struct upload_options){
        .loop = t->all->o.loop,
        .disk = t->all->o.disk,
        .directory = arena_printf(a, STR_FMT "%s" STR_FMT "/", STR_ARG(prefix),
                                  prefix.n && !str_ends(prefix, STR("/")) ? "/" : "", STR_ARG(id)),
        .keep = (size_t)json_path_i64(spec, "keep", json_path_i64(backup, "spec.keep", 0)),
        .done = ended,
        .ctx = t};
    return ret_options->directory ? 0 : err_set(err, E_NOMEM, "out of memory");
}

static int attempt(struct target *t, struct arena *a, const struct json *backup,
                   const struct backup_file *file, struct err *err)
{
    const struct json *spec = json_path(backup, "spec.s3");
    struct upload_options o = {0};
    if (!file->encrypted && !json_path_bool(spec, "allowPlain", false))
        return err_set(err, E_FORBIDDEN,
                       "%s is not encrypted, so it is not uploaded: wait for an encrypted backup, "
                       "or set spec.s3.allowPlain",
                       file->name);
    int rc = prepare(t, a, backup, &o, err);
    if (rc < 0)
        return rc;
    o.file = *file;
    t->stored = o.stored = t->stored && t->time_s == file->time_s;
    t->complete = t->probing = false;
    t->time_s = file->time_s;
    str_shorten_format(t->url, sizeof t->url, "s3://%s/%s%s", json_path_cstr(spec, "bucket"),
                       o.directory, file->name);
    rc = open_bucket(t->all, a, spec, &o.bucket, err);
    return rc < 0 ? rc : upload_start(&o, &t->upload, err);
}

/* Without retention the credentials need not allow a listing, so only the Secret is checked. */
static int probe(struct target *t, struct arena *a, const struct json *backup, struct err *err)
{
    struct upload_options o = {0};
    int rc = prepare(t, a, backup, &o, err);
    if (rc < 0 || (rc = open_bucket(t->all, a, json_path(backup, "spec.s3"), &o.bucket, err)) < 0)
        return rc;
    if (!o.keep) {
        s3_bucket_free(o.bucket);
        t->probed = true;
        succeed(t);
        return 0;
    }
    backup_file_name(o.file.name, str_of(t->backup), 0);
    t->probing = true;
    return upload_probe(&o, &t->upload, err);
}

static bool has_work(const struct target *t, const struct json *backup,
                     const struct backup_file *newest)
{
    if (t->upload || json_path_bool(backup, "spec.suspend", false))
        return false;
    return newest ? !t->complete || t->time_s != newest->time_s
                  : !t->probed && json_path_str(backup, "spec.schedule").n;
}

static void start_if_due(struct target *t, struct arena *a, const struct json *backup,
                         const struct backup_file *newest)
{
    const int64_t now_ms = loop_now_ms(t->all->o.loop);
    struct err err = {0};
    if (has_work(t, backup, newest) && now_ms >= t->retry_at_ms) {
        const int rc = newest ? attempt(t, a, backup, newest, &err) : probe(t, a, backup, &err);
        if (rc == -E_AGAIN)
            t->retry_at_ms = now_ms + ID_WAIT_MS;
        else if (rc < 0)
            fail(t, &err);
    }
    if (has_work(t, backup, newest))
        controller_enqueue_after(t->all->o.controller, t->backup, t->retry_at_ms - now_ms);
}

/* ---- status ---- */

/* url and time are those of the last object that is known to be stored. */
static void put_status(const struct target *t, struct arena *a, const struct json *before,
                       struct json *status)
{
    char time[TIME_TEXT];
    time_format(t->time_s * 1000000, time);
    json_set_i64(a, status, "observedGeneration", t->generation);
    json_set_cstr(a, status, "phase",
                  t->failure.code            ? "Failed"
                  : t->upload && !t->probing ? "Uploading"
                  : t->complete              ? "Uploaded"
                                             : "Waiting");
    if (t->failure.code)
        json_set_cstr(a, status, "message", t->failure.text);
    else if (t->locked)
        json_set_cstr(a, status, "message",
                      arena_printf(a,
                                   "%zu old backups are locked; each upload tries to delete them",
                                   t->locked));
    if (t->stored || json_get(before, "url")) {
        json_set_cstr(a, status, "url", t->stored ? t->url : json_path_cstr(before, "url"));
        json_set_cstr(a, status, "time", t->stored ? time : json_path_cstr(before, "time"));
    }
}

int uploads_reconcile(struct uploads *all, struct plan *p, const struct json *backup,
                      const struct backup_file *newest, struct json *status)
{
    struct arena *a = plan_arena(p);
    if (json_absent(json_path(backup, "spec.s3"))) {
        uploads_forget(all, json_path_cstr(backup, "metadata.name"));
        return 0;
    }
    struct target *t = target_of(all, backup);
    if (!t)
        return -E_NOMEM;
    start_if_due(t, a, backup, newest);
    put_status(t, a, json_path(backup, "status.s3"), json_object_at(a, status, "s3"));
    /* An Event is sent only if the plan's write succeeds, so it counts once the status shows it. */
    if (t->failure.code && plan_now_s(p) - t->event_s >= EVENT_AGAIN_S &&
        str_is(json_path_str(backup, "status.s3.message"), t->failure.text)) {
        t->event_s = plan_now_s(p);
        plan_event(p, backup, "Warning", "BackupUploadFailed", "backup-controller",
                   t->failure.text);
    }
    return 0;
}

int uploads_new(const struct uploads_options *o, struct uploads **ret_uploads)
{
    struct uploads *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->o = *o;
    list_init(&all->targets);
    *ret_uploads = all;
    return 0;
}

void uploads_free(struct uploads *all)
{
    struct target *t, *next;
    if (!all)
        return;
    LIST_EACH_SAFE (t, next, &all->targets, link)
        target_free(t);
    mem_free(all);
}
