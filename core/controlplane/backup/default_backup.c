/* See default_backup.h. */
#include "controlplane/backup/default_backup.h"

#include "controlplane/store/backup/backup.h"
#include "controlplane/store/format.h"

#define CREATED_KEY "!default-backup"

enum { KEEP = 5, MAX_DISK_PERCENT = 10, RECHECK_MS = 1000 };

bool default_backup_is_pending(struct store *store)
{
    return store_format_is_initial(store) &&
           format_allows(store_format(store), GATE_DEFAULT_BACKUP) &&
           !store_get(store, STR(CREATED_KEY));
}

/* An interval and not a time of day, so that clusters on one storage system do not all write at
 * once. */
static struct json *new_object(struct arena *a)
{
    struct json *backup = json_new(a, JSON_OBJECT);
    json_set_cstr(a, backup, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, backup, "kind", "Backup");
    json_set_cstr(a, json_object_at(a, backup, "metadata"), "name", DEFAULT_BACKUP_NAME);
    struct json *spec = json_object_at(a, backup, "spec");
    json_set_cstr(a, spec, "schedule", "@every 12h");
    json_set_i64(a, spec, "keep", KEEP);
    json_set_bool(a, spec, "encryptAtRest", true);
    json_set_i64(a, spec, "maxDiskPercent", MAX_DISK_PERCENT);
    return backup;
}

static void recorded(void *ctx, const struct store_result *result)
{
    (void)ctx;
    (void)result; /* after a failure it is still pending */
}

int default_backup_reconcile(struct store *store, const struct cache *backups, struct plan *p)
{
    const struct store_compare absent = {.kind = STORE_COMPARE_MOD_REVISION,
                                         .key = STR(CREATED_KEY)};
    const struct store_op put = {.key = absent.key, .value = STR("created")};
    plan_requeue(p, RECHECK_MS);
    if (cache_get(backups, "", DEFAULT_BACKUP_NAME))
        return store_txn(store, &absent, 1, &put, 1, recorded, NULL);
    plan_create(p, BACKUPS_PATH, new_object(plan_arena(p)), backups, PLAN_TOLERATE_EXISTS);
    return 0;
}
