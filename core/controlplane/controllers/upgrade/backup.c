/*
 * The backup before an upgrade: a Backup object that is named after the Upgrade's UID or its
 * status.request, and outlives it. Without a passphrase the encrypted one fails, and a plain one
 * replaces it. See upgrade_int.h.
 */
#include "controlplane/controllers/upgrade/upgrade_int.h"

#define BACKUPS_PATH UPGRADE_API "backups"
#define LABEL        "machine.keelson.dev/upgrade-backup"

enum { BACKUPS_KEPT = 3 };

struct old_backups {
    struct upgrade_pass *pass;
    const char *own;
    size_t count;
    struct object *oldest;
    int64_t oldest_s;
};

static void remove_backup(struct upgrade_pass *pass, const struct object *o)
{
    plan_delete(pass->plan, upgrade_text(pass, BACKUPS_PATH "/%s", o->name), o, NULL,
                pass->controller->backups);
}

static bool count_old_backup(void *ctx, struct object *o)
{
    struct old_backups *old = ctx;
    const struct json *meta = json_get(object_json(o, old->pass->arena), "metadata");
    int64_t created_s = ctl_time(json_get(meta, "creationTimestamp"));
    if (!json_get(json_get(meta, "labels"), LABEL) || o->deleting || cstr_eq(o->name, old->own))
        return true;
    if (!old->count++ || created_s < old->oldest_s) {
        old->oldest = o;
        old->oldest_s = created_s;
    }
    return true;
}

static void remove_oldest(struct upgrade_pass *pass, const char *own)
{
    struct old_backups old = {.pass = pass, .own = own};
    cache_each(pass->controller->backups, count_old_backup, &old);
    if (old.count >= BACKUPS_KEPT)
        remove_backup(pass, old.oldest);
}

static void create(struct upgrade_pass *pass, const char *name, bool plain)
{
    struct arena *a = pass->arena;
    struct json *backup = json_new(a, JSON_OBJECT), *meta = json_object_at(a, backup, "metadata");
    json_set_cstr(a, backup, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, backup, "kind", "Backup");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, json_object_at(a, meta, "labels"), LABEL, pass->version);
    json_set_bool(a, json_object_at(a, backup, "spec"), "plain", plain);
    plan_create(pass->plan, BACKUPS_PATH, backup, pass->controller->backups, PLAN_TOLERATE_EXISTS);
    upgrade_event_if_failed(pass, "create Backup", name);
}

static void record(struct upgrade_pass *pass, const char *name, bool plain)
{
    json_set_cstr(pass->arena, pass->status, "backup", name);
    upgrade_event(pass, plain, "BackupTaken",
                  upgrade_text(pass, "Backup %s is ready%s", name,
                               plain ? ". It holds Secrets in clear text and not the cluster's "
                                       "keys, because backup.passphrase is not set"
                                     : ""));
    remove_oldest(pass, name);
}

const char *upgrade_backup(struct upgrade_pass *pass)
{
    const struct cache *backups = pass->controller->backups;
    struct str mode = json_path_str(pass->spec, "backup");
    if (str_is(mode, "None") || json_get(pass->status, "backup"))
        return NULL;
    const char *name = upgrade_text(pass, "upgrade-%.8s", pass->request);
    const char *plain_name = upgrade_text(pass, "%s-plain", name);
    struct object *encrypted = cache_get(backups, "", name);
    struct object *plain = cache_get(backups, "", plain_name), *o = plain ? plain : encrypted;
    const struct json *status = o ? json_get(object_json(o, pass->arena), "status") : NULL;
    if (plain && encrypted && !encrypted->deleting) {
        remove_backup(pass, encrypted);
    } else if (!o) {
        create(pass, name, false);
    } else if (str_is(json_path_str(status, "phase"), "Ready")) {
        record(pass, o->name, plain != NULL);
        return NULL;
    } else if (!plain && str_is(json_path_str(status, "reason"), "NoPassphrase") &&
               !str_is(mode, "Encrypted")) {
        create(pass, plain_name, true);
    } else if (str_is(json_path_str(status, "phase"), "Failed")) {
        return upgrade_text(pass, "waiting for the failed Backup %s (see spec.backup): %s", o->name,
                            json_path_cstr(status, "message"));
    }
    return "taking a backup";
}
